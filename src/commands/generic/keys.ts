/** DEL, UNLINK, EXISTS, TOUCH and TYPE. */

import { newArray } from '../../../native-free-shm/available-memory.ts';
import type { CommandContext } from '../../engine/api/command-context.ts';
import { afterEachServer } from '../../env/module-state.ts';
import type { Args } from '../../resp/args.ts';
import type { ReplyWriter } from '../../resp/reply-writer.ts';
import { typeName } from '../../storage/keyspace/data-type-table.ts';
import { GENERIC_EVENT } from '../../storage/keyspace/key-events.ts';

/**
 * For each argument of the running DEL, 1 if the key existed. Used to build the per-shard records of a cross-shard DEL.
 */
let removedArgs = new Uint8Array(64);
afterEachServer(() => (removedArgs = new Uint8Array(64)));

/** Journals one DEL per shard, containing only the keys deleted from that shard (rule "closed records"). */
function effectRemovals(ctx: CommandContext, args: Args): void {
  for (let i = 0; i < ctx.commandShards.count; i++) {
    const shard = ctx.commandShards.ids[i];
    let keys = 0;
    for (let arg = 1; arg < args.count; arg++) if (removedArgs[arg] === 1 && ctx.shardOfArg[arg] === shard) keys++;
    if (keys === 0) continue;
    const effect = ctx.records.journalInstead().start(ctx, ctx.spaceOf(shard), ctx.db, 1 + keys);
    effect.argText('DEL');
    for (let arg = 1; arg < args.count; arg++) {
      if (removedArgs[arg] === 1 && ctx.shardOfArg[arg] === shard)
        effect.arg(args.buf, args.starts[arg], args.ends[arg]);
    }
  }
}

/** Runs DEL and UNLINK. The two are identical, because the keyspace always frees large values incrementally. */
export function del(ctx: CommandContext, args: Args, reply: ReplyWriter): void {
  if (removedArgs.length < args.count) removedArgs = newArray(Uint8Array, args.count * 2);
  let removed = 0;
  for (let i = 1; i < args.count; i++) {
    const h = ctx.findWrite(i);
    removedArgs[i] = h === 0 ? 0 : 1;
    if (h === 0) continue;
    ctx.ks.remove(ctx.db, h);
    ctx.signalModified(i, GENERIC_EVENT.del);
    removed++;
  }
  if (removed > 0 && ctx.isCrossShard) effectRemovals(ctx, args);
  reply.integer(removed);
}

export function exists(ctx: CommandContext, args: Args, reply: ReplyWriter): void {
  let found = 0;
  for (let i = 1; i < args.count; i++) if (ctx.findPeek(i) !== 0) found++;
  reply.integer(found);
}

/** Runs TOUCH. It updates the access time even under CLIENT NO-TOUCH, because that is the purpose of the command. */
export function touch(ctx: CommandContext, args: Args, reply: ReplyWriter): void {
  let found = 0;
  for (let i = 1; i < args.count; i++) {
    const h = ctx.findPeek(i);
    if (h === 0) continue;
    ctx.ks.touch(h);
    found++;
  }
  reply.integer(found);
}

export function type(ctx: CommandContext, _args: Args, reply: ReplyWriter): void {
  const h = ctx.findPeek(1);
  reply.simple(h === 0 ? 'none' : typeName(ctx.ks.typeOf(h)));
}
