import { ONE_AT_A_TIME, packageTests } from '@dmlog/config/vitest';

export default packageTests({
  ...ONE_AT_A_TIME,
  hookTimeout: 600_000,
  testTimeout: 120_000,
});
