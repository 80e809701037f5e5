/** The handlers of the commands that change an array. Each is deterministic, so the command itself is its record. */
import type { CommandContext } from '../../engine/api/command-context.ts';
import { arityErrorOf, CommandError } from '../../engine/api/command-error.ts';
import { ERR } from '../../engine/api/errors.ts';
import { KEY_SLACK_BYTES } from '../../engine/api/typed-entry.ts';
import type { Args } from '../../resp/args.ts';
import { parseInt64 } from '../../resp/numbers.ts';
import type { ReplyWriter } from '../../resp/reply-writer.ts';
import { NO_EXPIRY } from '../../storage/keyspace/entry.ts';
import { EVENT_CLASS, GENERIC_EVENT, type KeyEvent, keyEvents } from '../../storage/keyspace/key-events.ts';
import { indexArgument, type OpenArray, openArray, replyIndex } from './array-access.ts';
import { SLICE_SIZE } from './slices.ts';
import { arraysOf, MAX_INDEX, TYPE_ARRAY } from './sparse-arrays.ts';

const EVENT = keyEvents(EVENT_CLASS.array, ['arset', 'armset', 'arinsert', 'arring', 'arseek', 'ardel', 'ardelrange']);

/** Returns an upper bound on the slices that `count` consecutive indexes touch, even if they wrap around in a ring. */
function slicesOfRun(count: number): number {
  return Math.ceil(count / SLICE_SIZE) + 3;
}

/**
 * Reserves memory for the command's values as `count` elements in `slices` slices, and creates the array if it is null.
 * This is the last step of a command that may fail.
 */
function prepare(ctx: CommandContext, array: OpenArray | null, count: number, slices: number): OpenArray {
  const { ks, args } = ctx;
  const arrays = arraysOf(ks);
  let [bytes, longest] = [0, 0];
  for (let arg = 1; arg < args.count; arg++) {
    bytes += args.length(arg);
    longest = Math.max(longest, args.length(arg));
  }
  const growth = arrays.growthBytes(array?.root ?? 0, count, slices, bytes);
  if (!ks.reserve(growth + KEY_SLACK_BYTES, longest + KEY_SLACK_BYTES)) throw new CommandError(ERR.OOM);
  if (array !== null) return array;
  const root = arrays.create();
  const { buf, starts, ends } = args;
  const entry = ks.createStructure(ctx.db, ctx.hashOf(1), buf, starts[1], ends[1], TYPE_ARRAY, root, 0, NO_EXPIRY, 0);
  return { arrays, root, entry };
}

/** Stores argument `arg` at `index`. Returns 1 if the index was empty, otherwise 0. */
function store({ arrays, root }: OpenArray, index: bigint, args: Args, arg: number): number {
  return Number(arrays.set(root, index, args.buf, args.starts[arg], args.ends[arg]));
}

/** Reports a change of `changes` elements, and deletes the key if the array is empty. */
function finish(ctx: CommandContext, { arrays, root, entry }: OpenArray, event: KeyEvent, changes: number): void {
  const isEmpty = arrays.count(root) === 0;
  if (isEmpty) ctx.ks.remove(ctx.db, entry);
  else ctx.ks.setStructure(ctx.db, entry, root, 0);
  ctx.signalModified(1, event, changes);
  if (isEmpty) ctx.signalModified(1, GENERIC_EVENT.del, 0);
}

/** ARSET key index value [value …] */
export function arset(ctx: CommandContext, args: Args, reply: ReplyWriter): void {
  let index = indexArgument(args, 2);
  const count = args.count - 3;
  if (index + BigInt(count - 1) > MAX_INDEX) throw new CommandError('ERR array index overflow');
  const array = prepare(ctx, openArray(ctx, ctx.findWrite(1)), count, slicesOfRun(count));
  let added = 0;
  for (let arg = 3; arg < args.count; arg++) added += store(array, index++, args, arg);
  finish(ctx, array, EVENT.arset, count);
  reply.integer(added);
}

/** ARMSET key index value [index value …] */
export function armset(ctx: CommandContext, args: Args, reply: ReplyWriter): void {
  if (args.count % 2 !== 0) throw arityErrorOf(args);
  for (let arg = 2; arg < args.count; arg += 2) indexArgument(args, arg);
  const count = args.count / 2 - 1;
  const array = prepare(ctx, openArray(ctx, ctx.findWrite(1)), count, count);
  let added = 0;
  for (let arg = 2; arg < args.count; arg += 2) added += store(array, indexArgument(args, arg), args, arg + 1);
  finish(ctx, array, EVENT.armset, count);
  reply.integer(added);
}

/** ARINSERT key value [value …] */
export function arinsert(ctx: CommandContext, args: Args, reply: ReplyWriter): void {
  const found = openArray(ctx, ctx.findWrite(1));
  let cursor = found?.arrays.cursor(found.root) ?? 0n;
  const count = args.count - 2;
  if (cursor + BigInt(count - 1) > MAX_INDEX) throw new CommandError('ERR insert index overflow');
  const array = prepare(ctx, found, count, slicesOfRun(count));
  for (let arg = 2; arg < args.count; arg++) store(array, cursor++, args, arg);
  array.arrays.setCursor(array.root, cursor);
  finish(ctx, array, EVENT.arinsert, count);
  replyIndex(reply, cursor - 1n);
}

/** ARSEEK key index */
export function arseek(ctx: CommandContext, args: Args, reply: ReplyWriter): void {
  const cursor = indexArgument(args, 2, MAX_INDEX + 1n);
  const array = openArray(ctx, ctx.findWrite(1));
  if (array === null) return reply.integer(0);
  array.arrays.setCursor(array.root, cursor);
  finish(ctx, array, EVENT.arseek, 1);
  reply.integer(1);
}

// ---- rings

/** ARRING key size value [value …] */
export function arring(ctx: CommandContext, args: Args, reply: ReplyWriter): void {
  const size = parseInt64(args.buf, args.starts[2], args.ends[2]);
  if (size === null) throw new CommandError('ERR invalid size');
  if (size <= 0n) throw new CommandError('ERR size must be positive');
  const found = openArray(ctx, ctx.findWrite(1));
  const isResized = found !== null && needsResize(found, size);
  const moved = isResized ? Math.min(found.arrays.count(found.root), Number(size)) : 0;
  const count = args.count - 3;
  const array = prepare(ctx, found, count + moved, slicesOfRun(count + moved));
  if (isResized) resizeRing(array, size);
  let cursor = array.arrays.cursor(array.root);
  for (let arg = 3; arg < args.count; arg++) {
    cursor %= size;
    store(array, cursor++, args, arg);
  }
  array.arrays.setCursor(array.root, cursor);
  finish(ctx, array, EVENT.arring, count);
  replyIndex(reply, cursor - 1n);
}

/** An array does not store its ring size. A ring shrinks if it is too long, and grows if it has wrapped around. */
function needsResize({ arrays, root }: OpenArray, size: bigint): boolean {
  const [length, cursor] = [arrays.length(root), arrays.cursor(root)];
  return size < length || (size > length && cursor > 0n && cursor < length);
}

/**
 * Keeps the newest elements, back to the first gap and at most `size`, and moves them to the indexes from 0 on, oldest
 * first. They are those before the cursor and, if these reach index 0, those at the end of the array.
 */
function resizeRing(array: OpenArray, size: bigint): void {
  const { arrays, root } = array;
  const [length, cursor] = [arrays.length(root), arrays.cursor(root)];
  const end = cursor === 0n ? length : ((cursor - 1n) % length) + 1n;
  const newer = runBefore(array, end, size < end ? size : end);
  const older = newer < end ? 0n : runBefore(array, length, (size < length ? size : length) - newer);
  arrays.delete(root, 0n, end - newer - 1n);
  arrays.delete(root, end, length - older - 1n);
  arrays.rotate(root, older > 0n ? length - older : 0n);
  arrays.setCursor(root, newer + older);
}

/** Returns the number of consecutive elements that end just before index `end`, up to `max`. */
function runBefore({ arrays, root }: OpenArray, end: bigint, max: bigint): bigint {
  let first = end;
  if (max > 0n)
    arrays.scan(root, end - 1n, end - max, ({ index }) => {
      if (index !== first - 1n) return false;
      first = index;
      return true;
    });
  return end - first;
}

// ---- deleting

/** ARDEL key index [index …] */
export function ardel(ctx: CommandContext, _args: Args, reply: ReplyWriter): void {
  reply.integer(deleteRanges(ctx, 1, EVENT.ardel));
}

/** ARDELRANGE key start end [start end …] */
export function ardelrange(ctx: CommandContext, args: Args, reply: ReplyWriter): void {
  if (args.count % 2 !== 0) throw arityErrorOf(args);
  reply.integer(deleteRanges(ctx, 2, EVENT.ardelrange));
}

/** Deletes the ranges in the arguments, each of which consists of `width` indexes. Returns the number of elements. */
function deleteRanges(ctx: CommandContext, width: 1 | 2, event: KeyEvent): number {
  const { args } = ctx;
  for (let arg = 2; arg < args.count; arg++) indexArgument(args, arg);
  const array = openArray(ctx, ctx.findWrite(1));
  if (array === null) return 0;
  let deleted = 0;
  for (let arg = 2; arg < args.count; arg += width) {
    const [from, to] = [indexArgument(args, arg), indexArgument(args, arg + width - 1)];
    deleted += from < to ? array.arrays.delete(array.root, from, to) : array.arrays.delete(array.root, to, from);
  }
  if (deleted > 0) finish(ctx, array, event, deleted);
  return deleted;
}
