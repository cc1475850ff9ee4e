import { ONE_PROCESS, packageTests } from '@dmlog/config/vitest';

export default packageTests(ONE_PROCESS);
