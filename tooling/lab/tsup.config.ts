import { packageBuild, programBuild } from '@dmlog/config/tsup';

export default [
  packageBuild({
    entry: {
      index: 'src/index.ts',
      demo: 'src/demo.ts',
      bench: 'src/bench/cli.ts',
      'switch-worker': 'src/switch-worker.ts',
    },
    format: ['esm'],
    dts: false,
    clean: ['!programs/**'],
  }),
  // What guests start.
  programBuild({
    outDir: 'dist/programs',
    entry: {
      singled: 'src/program-start.ts',
      clusterd: 'src/program-start.ts',
      dmlogctl: 'src/program-start.ts',
      'faulty-singled': 'src/faulty-singled.ts',
    },
  }),
];
