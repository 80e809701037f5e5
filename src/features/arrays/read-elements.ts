/** The handlers of the commands that read an array by index. */
import type { CommandContext } from '../../engine/api/command-context.ts';
import { arityErrorOf, CommandError } from '../../engine/api/command-error.ts';
import { ERR } from '../../engine/api/errors.ts';
import { longArgument } from '../../engine/api/integer-arguments.ts';
import type { Args } from '../../resp/args.ts';
import type { ReplyWriter } from '../../resp/reply-writer.ts';
import { indexArgument, type OpenArray, readArray, replyIndex, replyValue } from './array-access.ts';
import { SLICE_SIZE } from './slices.ts';
import { MAX_INDEX } from './sparse-arrays.ts';

const MAX_RANGE_ITEMS = 1_000_000;

/** ARGET key index */
export function arget(ctx: CommandContext, args: Args, reply: ReplyWriter): void {
  const array = readArray(ctx);
  const index = indexArgument(args, 2);
  replyValue(reply, array?.arrays.get(array.root, index) ?? null);
}

/** ARMGET key index [index …] */
export function armget(ctx: CommandContext, args: Args, reply: ReplyWriter): void {
  const array = readArray(ctx);
  for (let arg = 2; arg < args.count; arg++) indexArgument(args, arg);
  reply.array(args.count - 2);
  for (let arg = 2; arg < args.count; arg++)
    replyValue(reply, array?.arrays.get(array.root, indexArgument(args, arg)) ?? null);
}

/** ARGETRANGE key start end */
export function argetrange(ctx: CommandContext, args: Args, reply: ReplyWriter): void {
  const [from, to] = [indexArgument(args, 2), indexArgument(args, 3)];
  const array = readArray(ctx);
  const count = Math.abs(Number(to - from)) + 1;
  if (count > MAX_RANGE_ITEMS) throw new CommandError(`ERR range exceeds maximum of ${MAX_RANGE_ITEMS} items`);
  reply.array(count);
  replyRange(reply, array, from, to);
}

/** Writes the value or null for each index from `from` to `to`, in that direction. */
function replyRange(reply: ReplyWriter, array: OpenArray | null, from: bigint, to: bigint): void {
  let written = 0;
  const skipTo = (index: bigint): void => {
    for (const position = Math.abs(Number(index - from)); written < position; written++) reply.null();
  };
  array?.arrays.scan(array.root, from, to, (element) => {
    skipTo(element.index);
    replyValue(reply, element);
    written++;
    return true;
  });
  skipTo(from > to ? to - 1n : to + 1n);
}

/**
 * ARLASTITEMS key count [REV]. Returns the positions before the cursor, including empty ones, and continues at the end
 * of the array as in a ring. It never returns more positions than the array has elements.
 */
export function arlastitems(ctx: CommandContext, args: Args, reply: ReplyWriter): void {
  const wanted = longArgument(args, 2, reply, 'ERR invalid COUNT');
  if (Number.isNaN(wanted)) return;
  if (wanted <= 0) return reply.emptyArray();
  if (args.count > 4) throw arityErrorOf(args);
  const isReverse = args.count === 4;
  if (isReverse && !args.equalsIgnoreCase(3, 'rev')) return reply.error(ERR.SYNTAX);
  const array = readArray(ctx);
  if (array === null) return reply.emptyArray();
  const { arrays, root } = array;
  const count = BigInt(Math.min(wanted, arrays.count(root)));
  const length = arrays.length(root);
  const end = arrays.cursor(root) || length;
  const ranges = [[count < end ? end - count : 0n, end - 1n]];
  if (count > end) ranges.unshift([length - (count - end), length - 1n]);
  reply.array(Number(count));
  if (isReverse) for (const [min, max] of ranges.reverse()) replyRange(reply, array, max, min);
  else for (const [min, max] of ranges) replyRange(reply, array, min, max);
}

/** ARCOUNT key */
export function arcount(ctx: CommandContext, _args: Args, reply: ReplyWriter): void {
  const array = readArray(ctx);
  reply.integer(array?.arrays.count(array.root) ?? 0);
}

/** ARLEN key */
export function arlen(ctx: CommandContext, _args: Args, reply: ReplyWriter): void {
  const array = readArray(ctx);
  replyIndex(reply, array?.arrays.length(array.root) ?? 0n);
}

/** ARNEXT key */
export function arnext(ctx: CommandContext, _args: Args, reply: ReplyWriter): void {
  const array = readArray(ctx);
  const cursor = array?.arrays.cursor(array.root) ?? 0n;
  if (cursor > MAX_INDEX) reply.null();
  else replyIndex(reply, cursor);
}

/** ARINFO key [FULL]. The fields after the third describe Skein's layout, in which every slice is sparse. */
export function arinfo(ctx: CommandContext, args: Args, reply: ReplyWriter): void {
  const isFull = args.count === 3 && args.equalsIgnoreCase(2, 'full');
  if (args.count > 2 && !isFull) return reply.error(ERR.SYNTAX);
  const array = readArray(ctx);
  if (array === null) return reply.error('ERR no such key');
  const { arrays, root } = array;
  const [count, slices, cursor] = [arrays.count(root), arrays.sliceCount(root), arrays.cursor(root)];
  const field = (name: string): ReplyWriter => {
    reply.bulkText(name);
    return reply;
  };
  reply.map(isFull ? 12 : 7);
  field('count').integer(count);
  replyIndex(field('len'), arrays.length(root));
  replyIndex(field('next-insert-index'), cursor > MAX_INDEX ? 0n : cursor);
  field('slices').integer(slices);
  field('directory-size').integer(slices);
  field('super-dir-entries').integer(0);
  field('slice-size').integer(SLICE_SIZE);
  if (!isFull) return;
  field('dense-slices').integer(0);
  field('sparse-slices').integer(slices);
  field('avg-dense-size').double(0);
  field('avg-dense-fill').double(0);
  field('avg-sparse-size').double(count / slices);
}
