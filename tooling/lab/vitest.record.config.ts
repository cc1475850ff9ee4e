import { scenarios } from './scenarios.config.js';

/** No test: records what a release stores. tooling/promises/README.md says when. */
export default scenarios({ name: 'record', all: 'test/record-release.ts', quick: 'test/record-release.ts' });
