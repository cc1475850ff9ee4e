import { appBuild } from '@dmlog/config/tsup';

export default appBuild();
