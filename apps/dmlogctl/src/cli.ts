#!/usr/bin/env node
import { ExitCode } from '@dmlog/mirrors';
import { dmlogctl, systemEnvironment } from './dmlogctl.js';

// Node ends when it has nothing to wait for. A command that has not answered by then has not succeeded.
process.exitCode = ExitCode.INTERNAL;
const interrupted = new AbortController();
for (const signal of ['SIGINT', 'SIGTERM'] as const) process.on(signal, () => interrupted.abort());
dmlogctl(process.argv.slice(2), systemEnvironment(interrupted.signal)).then((exitCode) => {
  process.exit(exitCode);
});
