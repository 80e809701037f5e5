/** The time series feature, which provides the commands of RedisTimeSeries. */
import type { Feature } from '../../server/main/feature.ts';
import { withGuardedLinks, withRenamedLinks } from './rule-handlers.ts';
import { TIME_SERIES_COMMANDS } from './series-commands.ts';
import { TIME_SERIES_SETTINGS } from './series-settings.ts';
import { TIME_SERIES_TYPE } from './series-type.ts';

export const TIME_SERIES: Feature = {
  isOn: () => true,
  module: { name: 'timeseries', version: 81000, file: /^redistimeseries\./, settings: /^ts-/ },
  settings: TIME_SERIES_SETTINGS,
  settingsTitle: 'Time series',
  types: [TIME_SERIES_TYPE],
  aclCategories: ['timeseries'],
  commands: TIME_SERIES_COMMANDS,
  extendedCommands: { rename: withRenamedLinks, renamenx: withRenamedLinks, move: withGuardedLinks },
  missingCommands: [[/^timeseries\.\w+$/, 'queries by label do not span the nodes of a cluster']],
};
