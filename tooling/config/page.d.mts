import type { Plugin } from 'esbuild';

export const pageForEsbuild: Plugin;
