/** The sketch feature, which provides RedisBloom's CF, CMS, TOPK and TDIGEST commands. */
import type { Feature } from '../../server/main/feature.ts';
import { CUCKOO_SETTINGS } from './cuckoo/cuckoo-settings.ts';
import { SKETCH_COMMANDS } from './sketch-commands.ts';
import { SKETCH_TYPES } from './sketch-types.ts';

export const SKETCHES: Feature = {
  isOn: () => true,
  settings: CUCKOO_SETTINGS,
  settingsTitle: 'Cuckoo filters',
  types: SKETCH_TYPES,
  aclCategories: ['cuckoo', 'cms', 'topk', 'tdigest'],
  commands: SKETCH_COMMANDS,
};
