import { OWN_NETWORK } from '@dmlog/config/own-network';
import { packageTests } from '@dmlog/config/vitest';

export default packageTests(OWN_NETWORK);
