/** The feature JSON: documents as values, with the commands of RedisJSON. */
import type { Feature } from '../../server/main/feature.ts';
import { JSON_COMMANDS, JSON_MODULE } from './json-commands.ts';
import { JSON_TYPE } from './json-type.ts';

export const JSON_DOCUMENTS: Feature = {
  isOn: () => true,
  module: JSON_MODULE,
  types: [JSON_TYPE],
  aclCategories: ['json'],
  commands: JSON_COMMANDS,
};
