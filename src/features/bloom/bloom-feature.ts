/** The Bloom filter feature, which provides RedisBloom's BF commands. */
import type { Feature } from '../../server/main/feature.ts';
import { BLOOM_COMMANDS } from './bloom-commands.ts';
import { BLOOM_SETTINGS } from './bloom-settings.ts';
import { BLOOM_TYPE } from './bloom-type.ts';
import { defaultsError } from './filter-options.ts';

export const BLOOM_FILTERS: Feature = {
  isOn: () => true,
  module: {
    name: 'bf',
    version: 20600,
    file: /^(redis|re|libvalkey_)bloom\./,
    settings: /^(bf|cf)[-.]/,
  },
  settings: BLOOM_SETTINGS,
  settingsTitle: 'Bloom filters',
  settingsConflict: defaultsError,
  types: [BLOOM_TYPE],
  aclCategories: ['bloom'],
  commands: BLOOM_COMMANDS,
  missingCommands: [[/^bf\.debug$/, 'BF.INFO shows the capacity and size of a filter']],
};
