import { cpSync } from 'node:fs';
import { appBuild } from '@dmlog/config/tsup';

// An installation by npm has no other copy of the units and udev rules, which doctor asks for.
cpSync('../../packaging', 'packaging', { recursive: true });

export default appBuild({ 'cli.with-daemon': 'src/with-daemon.ts' });
