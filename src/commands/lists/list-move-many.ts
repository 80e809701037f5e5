/**
 * LMOVEM, and the code that BLMOVEM shares with it. All elements are read before any is pushed, even if the source and
 * the destination are the same list. With the source `a b c d`, the destination then starts with:
 *
 *   LEFT LEFT COUNT 2 BULK   a b   (the order of the source)
 *   LEFT LEFT COUNT 2 OBO    b a   (as if moved one by one)
 *
 * The move is journaled as a pop and a push, because Redis 7 does not support the command.
 */

import type { Handle } from '../../../native-free-shm/memory/handle.ts';
import type { CommandContext } from '../../engine/api/command-context.ts';
import { ERR } from '../../engine/api/errors.ts';
import { reserveRecord } from '../../engine/api/long-records.ts';
import { typedWrite } from '../../engine/api/typed-entry.ts';
import type { Args } from '../../resp/args.ts';
import type { ReplyWriter } from '../../resp/reply-writer.ts';
import { NO_EXPIRY, TYPE_LIST } from '../../storage/keyspace/entry.ts';
import { ScoreCollector } from '../../storage/types/sorted-sets/score-collector.ts';
import { atLeastArgument } from '../sorted-sets/sorted-set-arguments.ts';
import { expectElements, finishRemoval, popEvent, pushEvent, tailArgument } from './list-end.ts';
import { effectPop } from './list-remove.ts';

/** Memory to reserve for new list nodes and hash table growth, in addition to the elements. */
const MOVE_CAPACITY_BYTES = 512 * 1024;

/** The arguments of LMOVEM and BLMOVEM. */
export class MoveManyRequest {
  fromTail = false;
  toTail = false;
  count = 1;
  /** If true, nothing is moved unless the source has at least `count` elements. */
  isExact = false;
  /** True if the elements are in the reverse of their source order in the destination. */
  isReversed = false;

  /**
   * Parses the arguments. `options` is the index of the first optional argument. Returns false after an error reply.
   */
  read(args: Args, options: number, reply: ReplyWriter): boolean {
    const fromTail = tailArgument(args, 3);
    const toTail = tailArgument(args, 4);
    if (fromTail === null || toTail === null) return reply.reject(ERR.SYNTAX, false);
    this.fromTail = fromTail;
    this.toTail = toTail;
    this.count = 1;
    this.isExact = this.isReversed = false;
    if (args.count === options) return true;
    this.isExact = args.equalsIgnoreCase(options, 'exactly');
    if (args.count !== options + 3 || !(this.isExact || args.equalsIgnoreCase(options, 'count')))
      return reply.reject(ERR.SYNTAX, false);
    this.count = atLeastArgument(args, options + 1, 1, reply, 'ERR count should be greater than 0');
    if (Number.isNaN(this.count)) return false;
    const oneByOne = args.equalsIgnoreCase(options + 2, 'obo');
    if (!oneByOne && !args.equalsIgnoreCase(options + 2, 'bulk')) return reply.reject(ERR.SYNTAX, false);
    this.isReversed = oneByOne && fromTail === toTail;
    return true;
  }

  /** Returns the number of elements to move from a source list of `length` elements. */
  moved(length: number): number {
    return this.isExact && length < this.count ? 0 : Math.min(this.count, length);
  }
}

/** A copy of the elements being moved, in source order. */
const block = new ScoreCollector();

/**
 * Moves elements from key argument 1 to key argument 2 and replies with them. Returns false if nothing was moved:
 * either the source has too few elements and no reply was written, or an error reply was written.
 */
export function moveMany(ctx: CommandContext, args: Args, request: MoveManyRequest, reply: ReplyWriter): boolean {
  if (!typedWrite(ctx, 1, TYPE_LIST, reply) || ctx.entry === 0) return false;
  const source = ctx.entry;
  const sourceSpace = ctx.ks;
  const { lists } = sourceSpace.values;
  const length = lists.count(sourceSpace.structure(source), sourceSpace.encodingOf(source));
  const count = request.moved(length);
  if (count === 0 || !typedWrite(ctx, 2, TYPE_LIST, reply)) return false;
  const target = ctx.entry;
  const isSame = target === source && ctx.ks === sourceSpace;
  lists.open(sourceSpace.structure(source), sourceSpace.encodingOf(source));
  collect(ctx, 1, request.fromTail ? length - count : 0, count);
  const { ks } = ctx;
  if (!ks.reserve(ks.values.lists.growthBytes(count, block.memberBytes) * 2 + MOVE_CAPACITY_BYTES))
    return reply.reject(ERR.OOM, false);
  if (!reserveRecord(ctx, ks, count, block.memberBytes, reply)) return false;
  replyBlock(request.isReversed, reply);
  // When a whole list is moved onto itself, push before removing. Otherwise the list would become empty, and the key
  // would be deleted and lose its expiry time.
  if (isSame && count === length) {
    push(ctx, target, request.toTail, request.isReversed);
    remove(ctx, source, request, request.toTail ? 0 : count, count);
    effectPush(ctx, args, request.toTail, request.isReversed);
    return effectTrim(ctx, args, request.toTail, count);
  }
  if (!isSame) push(ctx, target, request.toTail, request.isReversed);
  remove(ctx, source, request, request.fromTail ? length - count : 0, count);
  if (isSame) push(ctx, source, request.toTail, request.isReversed);
  effectPop(ctx, args, 1, count, request.fromTail);
  effectPush(ctx, args, request.toTail, request.isReversed);
  return true;
}

/**
 * Copies `count` elements of the open list, starting at `index`, to `block`. A copy is needed because both lists
 * change.
 */
function collect(ctx: CommandContext, arg: number, index: number, count: number): void {
  const { lists } = ctx.spaces[ctx.shardOfArg[arg]].values;
  block.clear();
  lists.seek(index);
  for (let i = 0; i < count; i++) {
    lists.load();
    const { vBuf, vStart, vEnd } = lists.list;
    block.append(vBuf, vStart, vEnd, 0);
    lists.next();
  }
}

/** Calls `element` with the byte range of each element in `block`, in source order, or in reverse if `backwards`. */
function visit(backwards: boolean, element: (start: number, end: number) => void): void {
  const { count, starts, lengths } = block;
  for (let i = 0; i < count; i++) {
    const at = backwards ? count - 1 - i : i;
    element(starts[at], starts[at] + lengths[at]);
  }
}

function replyBlock(isReversed: boolean, reply: ReplyWriter): void {
  reply.array(block.count);
  visit(isReversed, (start, end) => reply.bulk(block.bytes, start, end));
}

/** Pushes the elements in `block` to the list at key argument 2, whose entry is `h`. Creates the list if `h` is 0. */
function push(ctx: CommandContext, h: Handle, toTail: boolean, isReversed: boolean): void {
  const ks = ctx.space(2);
  const { lists } = ks.values;
  const { count, memberBytes } = block;
  if (h === 0) lists.create(count, memberBytes, memberBytes + count * 2);
  else lists.open(ks.structure(h), ks.encodingOf(h));
  expectElements(ctx, 2, count, memberBytes);
  // When pushing to the head, push the last element first, so that the elements end up in the intended order.
  visit(isReversed === toTail, (start, end) => lists.push(!toTail, block.bytes, start, end));
  if (h === 0 && count > 1) lists.shrinkNew();
  const { root, encoding } = lists;
  const { buf, starts, ends } = ctx.args;
  if (h !== 0) ks.setStructure(ctx.db, h, root, encoding);
  else ks.createStructure(ctx.db, ctx.hashOf(2), buf, starts[2], ends[2], TYPE_LIST, root, encoding, NO_EXPIRY, 0);
  ctx.signalModified(2, pushEvent(toTail), count);
}

function remove(ctx: CommandContext, h: Handle, request: MoveManyRequest, index: number, count: number): void {
  const ks = ctx.space(1);
  const { lists } = ks.values;
  lists.open(ks.structure(h), ks.encodingOf(h));
  lists.removeRange(index, count);
  finishRemoval(ctx, 1, h, popEvent(request.fromTail), 0);
}

function effectPush(ctx: CommandContext, args: Args, toTail: boolean, isReversed: boolean): void {
  const effect = ctx.effect(2, 2 + block.count);
  effect.argText(toTail ? 'RPUSH' : 'LPUSH');
  effect.arg(args.buf, args.starts[2], args.ends[2]);
  visit(isReversed === toTail, (start, end) => effect.arg(block.bytes, start, end));
}

/**
 * Journals an LTRIM that removes the original elements after a whole list was moved onto itself. It keeps the `count`
 * elements that were just pushed.
 */
function effectTrim(ctx: CommandContext, args: Args, toTail: boolean, count: number): true {
  const effect = ctx.effect(1, 4);
  effect.argText('LTRIM');
  effect.arg(args.buf, args.starts[1], args.ends[1]);
  effect.argNumber(toTail ? count : 0);
  effect.argNumber(toTail ? -1 : count - 1);
  return true;
}

const request = new MoveManyRequest();

export function lmovem(ctx: CommandContext, args: Args, reply: ReplyWriter): void {
  if (!request.read(args, 5, reply)) return;
  const mark = reply.mark();
  if (!moveMany(ctx, args, request, reply) && reply.mark() === mark) reply.nullArray();
}
