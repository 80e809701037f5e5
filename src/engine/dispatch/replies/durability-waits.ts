/**
 * When durability rules are configured, determines the shards whose journals must be synced before a command's reply is
 * sent (rule "durable before visible", rule "durability by key").
 */

import type { Args } from '../../../resp/args.ts';
import type { Journal } from '../../../storage/journal/journal.ts';
import { POLICY } from '../../../storage/journal/journal-memory.ts';
import type { Command } from '../../api/command.ts';
import type { OperationContext } from '../../api/operation-context.ts';

/**
 * Sets `waits[shard]` to 1 for each shard whose sync the reply must wait for. Call it before the command runs. The
 * first `keys` elements of `keyArgs` are the indexes of the key arguments.
 */
export function recordWaits(
  ctx: OperationContext,
  journals: readonly Journal[],
  command: Command,
  args: Args,
  keyArgs: Int32Array,
  keys: number,
  waits: Uint8Array,
): void {
  const rules = ctx.rules!;
  const showsAnyKey = keys <= 0 || (command.spec.readsUnnamedKeys?.(args) ?? null) !== null;
  // The second database of MOVE and COPY can have a rule of its own.
  if (showsAnyKey || (rules.hasDatabases && command.spec.otherDatabase !== undefined)) {
    for (const shard of ctx.commandShards) waits[shard] = 1;
    return;
  }
  for (let i = 0; i < keys; i++) {
    const arg = keyArgs[i];
    const shard = ctx.shardOfArg[arg];
    const usual = journals[shard].policy;
    if (rules.policyOf(ctx.db, args.buf, args.starts[arg], args.ends[arg], usual) === POLICY.always) waits[shard] = 1;
  }
}
