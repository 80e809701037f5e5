/** The setting dump-dialect: the dialect for those who take values out and do not say who will read them. */

import type { SettingsStore } from '../../config/settings-store.ts';
import { enumWord } from '../../config/settings-table.ts';
import { DIALECTS, type Dialect, type DialectName } from '../../storage/keyspace/rdb/dialects.ts';
import { isNewerRdbVersion } from '../../storage/keyspace/rdb/rdb-types.ts';
import type { CommandContext } from './command-context.ts';

/** Returns the dialect that the setting names at the time of the call. */
export function dumpDialect(settings: Pick<SettingsStore, 'number'>): Dialect {
  return DIALECTS[enumWord('dump-dialect', settings.number('dump-dialect')) as DialectName];
}

/** Returns true if rdb-version-check refuses payloads of this RDB version. It does not apply to records. */
export function refusesRdbVersion(ctx: CommandContext, version: number): boolean {
  return isNewerRdbVersion(version) && !ctx.isRecord && ctx.settings.text('rdb-version-check') === 'strict';
}
