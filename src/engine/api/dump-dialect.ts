/** The setting dump-dialect: the dialect for those who take values out and do not say who will read them. */
import type { SettingsStore } from '../../config/settings-store.ts';
import { enumWord } from '../../config/settings-table.ts';
import { DIALECTS, type Dialect, type DialectName } from '../../storage/keyspace/rdb/dialects.ts';

/** Returns the dialect that the setting names at the time of the call. */
export function dumpDialect(settings: Pick<SettingsStore, 'number'>): Dialect {
  return DIALECTS[enumWord('dump-dialect', settings.number('dump-dialect')) as DialectName];
}
