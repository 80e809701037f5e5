/** The arrays feature, which provides the AR commands of Redis 8.8. */
import type { Feature } from '../../server/main/feature.ts';
import { ARRAY_COMMANDS } from './array-commands.ts';
import { ARRAY_TYPE } from './array-type.ts';

export const ARRAYS: Feature = {
  isOn: () => true,
  types: [ARRAY_TYPE],
  aclCategories: ['array'],
  commands: ARRAY_COMMANDS,
};
