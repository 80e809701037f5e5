/** SISMEMBER, SMISMEMBER, SCARD and SMEMBERS. */

import type { Handle } from '../../../native-free-shm/memory/handle.ts';
import type { CommandContext } from '../../engine/api/command-context.ts';
import { replyListpack } from '../../engine/api/listpack-replies.ts';
import { typedRead } from '../../engine/api/typed-entry.ts';
import { reused } from '../../env/module-state.ts';
import type { Args } from '../../resp/args.ts';
import type { ReplyWriter } from '../../resp/reply-writer.ts';
import { TYPE_SET } from '../../storage/keyspace/entry.ts';
import { SET_ENCODING, SetCursor, type Sets } from '../../storage/types/sets/set-value.ts';

const cursor = reused(new SetCursor());

/** Replies with 1 if argument `arg` is a member of the set in `ctx.entry`, otherwise with 0. */
function replyIsMember(ctx: CommandContext, args: Args, arg: number, reply: ReplyWriter): void {
  const { ks, entry } = ctx;
  if (entry === 0) return reply.integer(0);
  const { buf, starts, ends } = args;
  const found = ks.values.sets.has(ks.structure(entry), ks.encodingOf(entry), buf, starts[arg], ends[arg]);
  reply.integer(found ? 1 : 0);
}

export function sismember(ctx: CommandContext, args: Args, reply: ReplyWriter): void {
  if (typedRead(ctx, 1, TYPE_SET, reply)) replyIsMember(ctx, args, 2, reply);
}

export function smismember(ctx: CommandContext, args: Args, reply: ReplyWriter): void {
  if (!typedRead(ctx, 1, TYPE_SET, reply)) return;
  reply.array(args.count - 2);
  for (let i = 2; i < args.count; i++) replyIsMember(ctx, args, i, reply);
}

export function scard(ctx: CommandContext, _args: Args, reply: ReplyWriter): void {
  if (!typedRead(ctx, 1, TYPE_SET, reply)) return;
  const { ks, entry } = ctx;
  reply.integer(entry === 0 ? 0 : ks.values.sets.count(ks.structure(entry), ks.encodingOf(entry)));
}

export function smembers(ctx: CommandContext, _args: Args, reply: ReplyWriter): void {
  if (!typedRead(ctx, 1, TYPE_SET, reply)) return;
  const { ks, entry } = ctx;
  if (entry === 0) return reply.set(0);
  replyMembers(ks.values.sets, ks.structure(entry), ks.encodingOf(entry), reply);
}

/** Replies with all members. */
export function replyMembers(sets: Sets, root: Handle, encoding: number, reply: ReplyWriter): void {
  const count = sets.count(root, encoding);
  reply.set(count);
  if (encoding === SET_ENCODING.list) {
    replyListpack(sets.list, root, sets.list.first(root), count, reply);
    return;
  }
  for (let more = cursor.open(sets, root, encoding); more; more = cursor.skip(1)) replyMember(cursor, reply);
}

/** Replies with the member at cursor `at`. The caller need not have called `at.load()`. */
export function replyMember(at: SetCursor, reply: ReplyWriter): void {
  if (at.isInteger && at.high === at.low >> 31) return reply.bulkNumber(at.low | 0);
  at.load();
  reply.bulkView(at.mView, at.mBuf, at.mStart, at.mEnd);
}
