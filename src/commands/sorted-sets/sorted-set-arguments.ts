/** Parsers for range and number arguments. Each parser writes its own error reply. */

import { longArgument } from '../../engine/api/integer-arguments.ts';
import type { Args } from '../../resp/args.ts';
import { LETTER_X, ZERO } from '../../resp/ascii.ts';
import type { ReplyWriter } from '../../resp/reply-writer.ts';
import type { LexRange, ScoreRange } from '../../storage/types/sorted-sets/score-range.ts';

/** Works like longArgument, but also rejects values below `min`. */
export function atLeastArgument(args: Args, index: number, min: number, reply: ReplyWriter, errorText: string): number {
  const value = longArgument(args, index, reply, errorText);
  if (!(value < min)) return value;
  return reply.reject(errorText, Number.NaN);
}

/**
 * Returns true if any of the numeric arguments `first` to `end` - 1 is hexadecimal, such as `0x1p3`. Valkey 9 rejects
 * such numbers, even from its master, so they must not appear in a record.
 */
export function hasHexadecimal({ buf, starts, ends }: Args, first: number, end: number): boolean {
  for (let arg = first; arg < end; arg++)
    for (let at = starts[arg] + 1; at < ends[arg]; at++)
      if ((buf[at] | 32) === LETTER_X && buf[at - 1] === ZERO) return true;
  return false;
}

/** A range of ranks in a command; negative ranks count from the end. */
export class RankRange {
  from = 0;
  to = 0;

  /** Converts the inclusive ranks `start` and `stop` to the half-open range [from, to), clamped to `count` elements. */
  resolve(start: number, stop: number, count: number): void {
    if (start < 0) start = Math.max(0, start + count);
    if (stop < 0) stop += count;
    this.from = Math.min(start, count);
    this.to = Math.max(this.from, Math.min(stop, count - 1) + 1);
  }
}

/** Fills `range` from the arguments with the indexes `min` and `max`. Returns false after an error reply. */
export function parseScoreArguments(
  range: ScoreRange,
  args: Args,
  min: number,
  max: number,
  reply: ReplyWriter,
): boolean {
  const { buf, starts, ends } = args;
  if (range.parse(buf, starts[min], ends[min], starts[max], ends[max])) return true;
  return reply.reject('ERR min or max is not a float', false);
}

/** Like `parseScoreArguments`, but for a lexicographical range. */
export function parseLexArguments(range: LexRange, args: Args, min: number, max: number, reply: ReplyWriter): boolean {
  const { buf, starts, ends } = args;
  if (range.parse(buf, starts[min], ends[min], starts[max], ends[max])) return true;
  return reply.reject('ERR min or max not valid string range item', false);
}
