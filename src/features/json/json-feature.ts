/** The JSON feature, which provides the document data type and the RedisJSON commands. */
import type { Feature } from '../../server/main/feature.ts';
import { JSON_COMMANDS } from './json-commands.ts';
import { JSON_SETTINGS } from './json-settings.ts';
import { JSON_TYPE } from './json-type.ts';

export const JSON_DOCUMENTS: Feature = {
  isOn: () => true,
  module: { name: 'ReJSON', version: 20800, file: /^(lib)?(re)?json\./, settings: /^(re)?json[-.]/ },
  types: [JSON_TYPE],
  settings: JSON_SETTINGS,
  settingsTitle: 'JSON',
  aclCategories: ['json'],
  commands: JSON_COMMANDS,
};
