/**
 * HRANDFIELD. A small number of distinct fields is chosen by rejection sampling, a large number by a partial
 * Fisher-Yates shuffle of all field positions.
 */

import type { CommandContext } from '../../engine/api/command-context.ts';
import { drawnCount, drawRepeatedly, openDrawn, randomBelow } from '../../engine/api/repeated-draws.ts';
import type { Args } from '../../resp/args.ts';
import { MINUS } from '../../resp/ascii.ts';
import type { ReplyWriter } from '../../resp/reply-writer.ts';
import type { Hashes } from '../../storage/types/hashes/hash-value.ts';
import { readHash, replyValueAt } from './hash-access.ts';

const LIST = 0;
/** Rejection sampling is used if the hash contains more than this many times the requested number of fields. */
const SPARSE = 3;

/** The positions of the fields from which the running command samples. */
const positions: number[] = [];

export function hrandfield(ctx: CommandContext, args: Args, reply: ReplyWriter): void {
  if (args.count === 2) return replyOne(ctx, reply);
  const count = drawnCount(args, 'withvalues', reply);
  const withValues = args.count === 4;
  if (Number.isNaN(count) || !readHash(ctx, reply)) return;
  if (ctx.entry === 0 || count === 0) return reply.emptyArray();
  const { hashes } = ctx.ks.values;
  const live = hashes.liveFields();
  if (live === 0) return reply.emptyArray();
  if (count < 0) replyRepeated(ctx, hashes, -count, withValues, reply);
  else replyDistinct(ctx, hashes, live, Math.min(count, live), withValues, reply);
}

function replyOne(ctx: CommandContext, reply: ReplyWriter): void {
  if (!readHash(ctx, reply)) return;
  const { hashes } = ctx.ks.values;
  if (ctx.entry === 0 || hashes.liveFields() === 0) return reply.null();
  if (hashes.hasLapsed()) gather(hashes);
  else positions.length = 0;
  replyField(ctx, hashes, draw(ctx, hashes), false, reply);
}

/** Fills `positions` with the positions of all fields that have not expired. */
function gather(hashes: Hashes): void {
  positions.length = 0;
  for (hashes.rewind(); hashes.next();) positions.push(hashes.at);
}

/** Returns a random position from `positions`, or from the whole hash if `positions` is empty. */
function draw(ctx: CommandContext, hashes: Hashes): number {
  return positions.length === 0 ? hashes.randomLocation(ctx.random32) : positions[randomBelow(ctx, positions.length)];
}

function replyField(
  ctx: CommandContext,
  hashes: Hashes,
  position: number,
  withValues: boolean,
  reply: ReplyWriter,
): void {
  if (withValues && reply.resp === 3) reply.array(2);
  hashes.loadField(position);
  reply.bulkView(hashes.fView, hashes.fBuf, hashes.fStart, hashes.fEnd);
  if (withValues) replyValueAt(ctx, hashes, position, reply);
}

/** Replies with `count` fields, which may repeat. */
function replyRepeated(
  ctx: CommandContext,
  hashes: Hashes,
  count: number,
  withValues: boolean,
  reply: ReplyWriter,
): void {
  if (hashes.encoding === LIST || hashes.hasLapsed()) gather(hashes);
  else positions.length = 0;
  const mark = reply.mark();
  openDrawn(count, withValues, reply);
  const { pinned } = ctx.large;
  drawRepeatedly(reply, mark, count, () => replyField(ctx, hashes, draw(ctx, hashes), withValues, reply));
  // If an error has replaced the array, its long values must not be inserted.
  if (reply.buf[mark] === MINUS) ctx.large.dropReplies(pinned);
}

/** Replies with `count` distinct random fields. `live` is the number of unexpired fields, and is at least `count`. */
function replyDistinct(
  ctx: CommandContext,
  hashes: Hashes,
  live: number,
  count: number,
  withValues: boolean,
  reply: ReplyWriter,
): void {
  openDrawn(count, withValues, reply);
  if (count === live) {
    for (hashes.rewind(); hashes.next();) replyField(ctx, hashes, hashes.at, withValues, reply);
  } else if (hashes.encoding !== LIST && count * SPARSE < live && !hashes.hasLapsed()) {
    replySparse(ctx, hashes, count, withValues, reply);
  } else {
    gather(hashes);
    for (let i = 0; i < count; i++) {
      const chosen = i + randomBelow(ctx, live - i);
      const position = positions[chosen];
      positions[chosen] = positions[i];
      replyField(ctx, hashes, position, withValues, reply);
    }
  }
}

function replySparse(
  ctx: CommandContext,
  hashes: Hashes,
  count: number,
  withValues: boolean,
  reply: ReplyWriter,
): void {
  const drawn = new Set<number>();
  while (drawn.size < count) {
    const position = hashes.randomLocation(ctx.random32);
    if (drawn.has(position)) continue;
    drawn.add(position);
    replyField(ctx, hashes, position, withValues, reply);
  }
}
