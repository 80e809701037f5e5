/**
 * Reads the dump-dialect setting: the RDB dialect used to export values when the request does not identify the target
 * server.
 */

import type { SettingsStore } from '../../config/settings-store.ts';
import { enumWord } from '../../config/settings-table.ts';
import { DIALECTS, type Dialect, type DialectName } from '../../storage/keyspace/rdb/dialects.ts';
import { isNewerRdbVersion } from '../../storage/keyspace/rdb/rdb-types.ts';
import type { CommandContext } from './command-context.ts';

/** Returns the currently configured dialect. */
export function dumpDialect(settings: Pick<SettingsStore, 'number'>): Dialect {
  return DIALECTS[enumWord('dump-dialect', settings.number('dump-dialect')) as DialectName];
}

/** Returns true if rdb-version-check rejects payloads of this RDB version. Records are never rejected. */
export function refusesRdbVersion(ctx: CommandContext, version: number): boolean {
  return isNewerRdbVersion(version) && !ctx.isRecord && ctx.settings.text('rdb-version-check') === 'strict';
}
