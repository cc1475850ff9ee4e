import { appBuild } from '@dmlog/config/tsup';

export default appBuild({ 'cli.with-daemon': 'src/with-daemon.ts' });
