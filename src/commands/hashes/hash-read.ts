/** HGET, HMGET, HLEN, HSTRLEN, HEXISTS, HKEYS, HVALS and HGETALL. */

import { SEGMENT_SHIFT } from '../../../native-free-shm/memory/arena-layout.ts';
import type { CommandContext } from '../../engine/api/command-context.ts';
import type { Args } from '../../resp/args.ts';
import type { ReplyWriter } from '../../resp/reply-writer.ts';
import type { CompactList } from '../../storage/types/encodings/compact-list.ts';
import type { Hashes } from '../../storage/types/hashes/hash-value.ts';
import { readHash, replyValueAt } from './hash-access.ts';

const LIST = 0;
/** What a reply contains of each field. */
export const PART = { field: 1, value: 2, both: 3 } as const;
const { field: FIELD, value: VALUE, both: BOTH } = PART;
/** The range of first bytes that marks strings of up to 63 bytes in a compact list (compact-element.ts). */
const SHORT_STRING = 0x80;
const LONGER_STRING = 0xc0;
const SHORT_BYTES_MASK = 63;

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

/** Replies with the elements of a compact list. Short strings, which most are, are parsed here for speed. */
export function replyList(hashes: Hashes, parts: number, reply: ReplyWriter): void {
  const { list, root } = hashes;
  const { arena } = list;
  const segment = root >>> SEGMENT_SHIFT;
  const u8 = arena.u8[segment];
  const buf = arena.buf[segment];
  const view = arena.view[segment];
  const base = list.base(root);
  const end = base + list.bytes(root) - 1;
  let part: number = FIELD;
  let p = base + list.first(root);
  while (p < end) {
    const first = u8[p];
    if (first >= SHORT_STRING && first < LONGER_STRING) {
      const start = p + 1;
      p = start + (first & SHORT_BYTES_MASK);
      if ((parts & part) !== 0) reply.bulkView(view, buf, start, p);
      // Skip the backward length.
      p++;
    } else {
      if ((parts & part) !== 0) replyElement(list, root, p - base, view, reply);
      p += list.sizeAt(root, p - base);
    }
    part ^= BOTH;
  }
}

function replyElement(list: CompactList, root: number, at: number, view: DataView, reply: ReplyWriter): void {
  list.read(root, at);
  if (list.isInteger) reply.bulk(list.vBuf, list.vStart, list.vEnd);
  else reply.bulkView(view, list.vBuf, list.vStart, list.vEnd);
}

function replyTable(ctx: CommandContext, hashes: Hashes, parts: number, reply: ReplyWriter): void {
  for (hashes.rewind(); hashes.next(); ) {
    if ((parts & FIELD) !== 0) {
      hashes.loadField(hashes.at);
      reply.bulkView(hashes.fView, hashes.fBuf, hashes.fStart, hashes.fEnd);
    }
    if ((parts & VALUE) !== 0) replyValueAt(ctx, hashes, hashes.at, reply);
  }
}
