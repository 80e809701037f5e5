/** HGET, HMGET, HLEN, HSTRLEN, HEXISTS, HKEYS, HVALS and HGETALL. */

import type { CommandContext } from '../../engine/api/command-context.ts';
import { PART, replyListpack } from '../../engine/api/listpack-replies.ts';
import type { Args } from '../../resp/args.ts';
import type { ReplyWriter } from '../../resp/reply-writer.ts';
import type { Hashes } from '../../storage/types/hashes/hash-value.ts';
import { readHash, replyValueAt } from './hash-access.ts';

const LIST = 0;
const { field: FIELD, value: VALUE, both: BOTH } = PART;

export function hget(ctx: CommandContext, args: Args, reply: ReplyWriter): void {
  if (!readHash(ctx, reply)) return;
  if (ctx.entry === 0) return reply.null();
  const { hashes } = ctx.ks.values;
  const position = hashes.find(args.buf, args.starts[2], args.ends[2]);
  if (position === 0) reply.null();
  else replyValueAt(ctx, hashes, position, reply);
}

export function hmget(ctx: CommandContext, args: Args, reply: ReplyWriter): void {
  if (!readHash(ctx, reply)) return;
  const { hashes } = ctx.ks.values;
  reply.array(args.count - 2);
  for (let i = 2; i < args.count; i++) {
    const position = ctx.entry === 0 ? 0 : hashes.find(args.buf, args.starts[i], args.ends[i]);
    if (position === 0) reply.null();
    else replyValueAt(ctx, hashes, position, reply);
  }
}

export function hlen(ctx: CommandContext, _args: Args, reply: ReplyWriter): void {
  if (!readHash(ctx, reply)) return;
  reply.integer(ctx.entry === 0 ? 0 : ctx.ks.values.hashes.liveFields());
}

export function hstrlen(ctx: CommandContext, args: Args, reply: ReplyWriter): void {
  if (!readHash(ctx, reply)) return;
  const { hashes } = ctx.ks.values;
  const position = ctx.entry === 0 ? 0 : hashes.find(args.buf, args.starts[2], args.ends[2]);
  if (position === 0) return reply.integer(0);
  hashes.loadValue(position);
  reply.integer(hashes.vEnd - hashes.vStart);
}

export function hexists(ctx: CommandContext, args: Args, reply: ReplyWriter): void {
  if (!readHash(ctx, reply)) return;
  const position = ctx.entry === 0 ? 0 : ctx.ks.values.hashes.find(args.buf, args.starts[2], args.ends[2]);
  reply.integer(position === 0 ? 0 : 1);
}

/** Runs HKEYS, HVALS and HGETALL. */
export function replyAll(ctx: CommandContext, parts: number, reply: ReplyWriter): void {
  if (!readHash(ctx, reply)) return;
  const { hashes } = ctx.ks.values;
  const fields = ctx.entry === 0 ? 0 : hashes.liveFields();
  if (parts === BOTH) reply.map(fields);
  else reply.array(fields);
  if (fields === 0) return;
  if (hashes.encoding === LIST) replyList(hashes, parts, reply);
  else replyTable(ctx, hashes, parts, reply);
}

/** Replies with the fields, values or both (`parts`) of a non-empty, listpack-encoded hash. Writes no array header. */
export function replyList({ list, root }: Hashes, parts: number, reply: ReplyWriter): void {
  replyListpack(list, root, list.first(root), list.count(root), reply, parts);
}

function replyTable(ctx: CommandContext, hashes: Hashes, parts: number, reply: ReplyWriter): void {
  for (hashes.rewind(); hashes.next();) {
    if ((parts & FIELD) !== 0) {
      hashes.loadField(hashes.at);
      reply.bulkView(hashes.fView, hashes.fBuf, hashes.fStart, hashes.fEnd);
    }
    if ((parts & VALUE) !== 0) replyValueAt(ctx, hashes, hashes.at, reply);
  }
}
