import { scenarios } from './scenarios.config.js';

/** Scenarios with one machine at a time. */
export default scenarios({
  name: 'scenarios',
  all: 'test/!(cluster-*).lab.test.ts',
  quick: 'test/{promises,boot-fstab}.lab.test.ts',
});
