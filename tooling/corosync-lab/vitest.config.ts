import { ONE_AT_A_TIME, packageTests } from '@dmlog/config/vitest';

export default packageTests(ONE_AT_A_TIME);
