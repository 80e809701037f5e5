/** LPUSH, RPUSH, LPUSHX, RPUSHX, LINSERT and LSET. */

import type { Handle } from '../../../native-free-shm/memory/handle.ts';
import type { CommandContext } from '../../engine/api/command-context.ts';
import { ERR } from '../../engine/api/errors.ts';
import { longArgument } from '../../engine/api/integer-arguments.ts';
import { typedWrite } from '../../engine/api/typed-entry.ts';
import type { Args } from '../../resp/args.ts';
import type { ReplyWriter } from '../../resp/reply-writer.ts';
import { NO_EXPIRY, TYPE_LIST } from '../../storage/keyspace/entry.ts';
import { LIST_EVENT } from '../../storage/keyspace/key-events.ts';
import { expectElements, pushEvent } from './list-end.ts';

/** The default memory reservation of every write command covers growth up to this size. */
const SMALL_GROWTH_BYTES = 640 * 1024;

/**
 * Pushes buf[start, end) to the list at key argument `arg`, whose entry is `h`, and creates the list if `h` is 0. The
 * caller must have reserved memory, and the bytes must not lie within that list.
 */
export function pushBytes(
  ctx: CommandContext,
  arg: number,
  h: Handle,
  buf: Buffer,
  start: number,
  end: number,
  atTail: boolean,
): void {
  const ks = ctx.space(arg);
  const { lists } = ks.values;
  if (h === 0) lists.create(1, end - start, lists.elementBytes(buf, start, end));
  else lists.open(ks.structure(h), ks.encodingOf(h));
  expectElements(ctx, arg, 1, end - start);
  lists.push(!atTail, buf, start, end);
  link(ctx, arg, h);
}

/** Stores the open list as the value of key argument `arg`, creating the key if `h` is 0. */
function link(ctx: CommandContext, arg: number, h: Handle): void {
  const ks = ctx.space(arg);
  const { lists } = ks.values;
  if (h !== 0) return ks.setStructure(ctx.db, h, lists.root, lists.encoding);
  const { buf, starts, ends } = ctx.args;
  const { root, encoding } = lists;
  ks.createStructure(ctx.db, ctx.hashOf(arg), buf, starts[arg], ends[arg], TYPE_LIST, root, encoding, NO_EXPIRY, 0);
}

/** Runs LPUSH and RPUSH, or with `onlyPresent` LPUSHX and RPUSHX. */
export function push(ctx: CommandContext, args: Args, atTail: boolean, onlyPresent: boolean, reply: ReplyWriter): void {
  if (!typedWrite(ctx, 1, TYPE_LIST, reply)) return;
  const h = ctx.entry;
  if (h === 0 && onlyPresent) return reply.integer(0);
  const { ks } = ctx;
  const { lists } = ks.values;
  const elements = args.count - 2;
  let bytes = 0;
  for (let i = 2; i < args.count; i++) bytes += args.length(i);
  if (!reserveFor(ctx, elements, bytes, reply)) return;
  const { buf, starts, ends } = args;
  if (h === 0) lists.create(elements, bytes, bytes + elements * 2);
  else lists.open(ks.structure(h), ks.encodingOf(h));
  expectElements(ctx, 1, elements, bytes);
  for (let i = 2; i < args.count; i++) lists.push(!atTail, buf, starts[i], ends[i]);
  if (h === 0 && elements > 1) lists.shrinkNew();
  const count = lists.length();
  link(ctx, 1, h);
  ctx.signalModified(1, pushEvent(atTail), elements);
  reply.integer(count);
}

/** Reserves memory for `elements` more elements of `bytes` bytes in total. Returns false after an OOM reply. */
function reserveFor(ctx: CommandContext, elements: number, bytes: number, reply: ReplyWriter): boolean {
  const need = ctx.ks.values.lists.growthBytes(elements, bytes);
  if (need <= SMALL_GROWTH_BYTES || ctx.reserve(need)) return true;
  return reply.reject(ERR.OOM, false);
}

export function linsert(ctx: CommandContext, args: Args, reply: ReplyWriter): void {
  const isAfter = args.equalsIgnoreCase(2, 'after');
  if (!isAfter && !args.equalsIgnoreCase(2, 'before')) return reply.error(ERR.SYNTAX);
  if (!typedWrite(ctx, 1, TYPE_LIST, reply)) return;
  const h = ctx.entry;
  if (h === 0) return reply.integer(0);
  const { ks } = ctx;
  const { lists } = ks.values;
  const { buf, starts, ends } = args;
  if (!reserveFor(ctx, 1, args.length(4), reply)) return;
  lists.open(ks.structure(h), ks.encodingOf(h));
  expectElements(ctx, 1, 1, args.length(4));
  ks.setStructure(ctx.db, h, lists.root, lists.encoding);
  lists.seek(0);
  if (!lists.find(buf, starts[3], ends[3])) return reply.integer(-1);
  lists.insert(isAfter, buf, starts[4], ends[4]);
  ks.setStructure(ctx.db, h, lists.root, lists.encoding);
  ctx.signalModified(1, LIST_EVENT.linsert);
  reply.integer(lists.length());
}

export function lset(ctx: CommandContext, args: Args, reply: ReplyWriter): void {
  if (!typedWrite(ctx, 1, TYPE_LIST, reply)) return;
  const h = ctx.entry;
  if (h === 0) return reply.error(ERR.NO_SUCH_KEY);
  let index = longArgument(args, 2, reply);
  if (Number.isNaN(index)) return;
  // Truncate the index in a record: Redis and Valkey use only its low 32 bits, but propagate the command unchanged.
  if (ctx.isRecord && index !== (index | 0)) index = Number(BigInt.asIntN(32, BigInt(args.text(2))));
  const { ks } = ctx;
  const { lists } = ks.values;
  const count = lists.count(ks.structure(h), ks.encodingOf(h));
  if (index >= count || index < -count) return reply.error(ERR.NO_SUCH_INDEX);
  if (!reserveFor(ctx, 1, args.length(3), reply)) return;
  const { buf, starts, ends } = args;
  lists.open(ks.structure(h), ks.encodingOf(h));
  // Choose the encoding as if the element were added rather than replaced, as Redis does.
  expectElements(ctx, 1, 1, args.length(3));
  lists.seek(index);
  lists.replace(buf, starts[3], ends[3]);
  lists.settle();
  ks.setStructure(ctx.db, h, lists.root, lists.encoding);
  ctx.signalModified(1, LIST_EVENT.lset);
  reply.ok();
}
