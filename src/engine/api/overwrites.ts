/**
 * The keyspace events `overwritten` and `type_changed` (letters o and c), for commands that replace the whole value of
 * a key.
 */

import type { Handle } from '../../../native-free-shm/memory/handle.ts';
import { LIFECYCLE_EVENT } from '../../storage/keyspace/key-events.ts';
import type { Keyspace } from '../../storage/keyspace/keyspace.ts';
import type { CommandContext } from './command-context.ts';

const NO_TYPE = -1;

/**
 * Returns the type of entry `old` (0 if the key does not exist), to pass to `signalOverwrite` as `oldType`. Call it
 * before the entry is replaced.
 */
export function replacedType(ks: Keyspace, old: Handle): number {
  return old === 0 ? NO_TYPE : ks.typeOf(old);
}

/**
 * Emits `overwritten` for key argument `arg` if the key existed, and `type_changed` if `type` differs from `oldType`.
 * The command must still signal its own event.
 */
export function signalOverwrite(ctx: CommandContext, arg: number, oldType: number, type: number, db = ctx.db): void {
  if (!ctx.settings.signalsOverwrites || oldType === NO_TYPE) return;
  ctx.signalModified(arg, LIFECYCLE_EVENT.overwritten, 0, db);
  if (type !== oldType) ctx.signalModified(arg, LIFECYCLE_EVENT.type_changed, 0, db);
}
