export const PLOTS = ['late writer', 'memory lost'] as const;
export type PlotName = (typeof PLOTS)[number];
