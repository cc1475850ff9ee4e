/** The direction of imports, which `npm test` checks. Imports of types count. docs/architecture.md has the map. */
module.exports = {
  forbidden: [
    {
      name: 'no-circle-of-folders',
      comment: 'Move what both folders need into the lower one.',
      severity: 'error',
      scope: 'folder',
      from: { path: '/src/' },
      to: { circular: true },
    },
    {
      name: 'no-import-of-own-entry',
      comment: 'Import the file that has the name.',
      severity: 'error',
      from: {},
      to: { path: '/src/(index|internal)\\.ts$' },
    },
    {
      name: 'packages-by-name',
      comment: 'Import another package by its name.',
      severity: 'error',
      from: { path: '^([^/]+/[^/]+)/' },
      to: { pathNot: '^$1/', dependencyTypes: ['local'] },
    },
    {
      name: 'no-command-imports-another',
      comment: 'What two commands share belongs to @dmlog/mirrors, or to a folder beside commands/.',
      severity: 'error',
      from: { path: '^apps/dmlogctl/src/commands/' },
      to: { path: '^apps/dmlogctl/src/commands/' },
    },
    {
      name: 'no-local-failover-in-cluster',
      comment: 'A step that both need belongs to failover/ or leg-health/.',
      severity: 'error',
      from: { path: '^packages/daemon/src/cluster/' },
      to: { path: '^packages/daemon/src/local-failover/' },
    },
    {
      name: 'no-cluster-in-singled',
      comment: 'The daemon knows its cluster part only by the types of logs/cluster-service.ts.',
      severity: 'error',
      from: {
        path: '^packages/daemon/src/',
        pathNot: '/src/(cluster/|(serve|index|internal|deprecated)\\.ts)',
      },
      to: { path: '^packages/daemon/src/cluster/|^@dmlog/cluster' },
    },
  ],
  options: {
    tsPreCompilationDeps: true,
    doNotFollow: { path: 'node_modules' },
    // Packages form no circle, or turbo could not build them.
    includeOnly: '^(packages|apps)/[^/]+/src/|^@dmlog/',
    enhancedResolveOptions: { exportsFields: ['exports'], conditionNames: ['none'], mainFields: [] },
  },
};
