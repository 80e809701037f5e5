/** The feature vector sets, with the commands of Redis 8. */
import type { Feature } from '../../server/main/feature.ts';
import { VECTOR_SET_COMMANDS, VECTOR_SET_MODULE } from './vector-set-commands.ts';
import { VECTOR_SET_TYPE } from './vector-set-type.ts';

export const VECTOR_SETS: Feature = {
  isOn: () => true,
  module: VECTOR_SET_MODULE,
  types: [VECTOR_SET_TYPE],
  commands: VECTOR_SET_COMMANDS,
};
