/**
 * SRANDMEMBER, HRANDFIELD and ZRANDMEMBER with a count. A negative count allows repeated elements, so even a small key
 * can produce a reply of any length. Redis keeps writing until it reaches the client's output limit or runs out of
 * memory. Skein would hold the shard's latch for all that time, so it limits these replies to MAX_BYTES. A count that
 * would exceed the limit even with empty elements is rejected immediately.
 */
import type { Args } from '../../resp/args.ts';
import type { ReplyWriter } from '../../resp/reply-writer.ts';
import type { CommandContext } from './command-context.ts';
import { ERR } from './errors.ts';
import { signedCountArgument } from './integer-arguments.ts';

/** The largest count allowed with WITHVALUES or WITHSCORES, for which Redis doubles the count. */
const MAX_PAIRS = 2 ** 62;
const MAX_BYTES = 128 * 1024 * 1024;
/** The size of an empty element, `$0\r\n\r\n`. */
const MIN_ELEMENT_BYTES = 6;
const TOO_LONG = `ERR the reply would be longer than ${MAX_BYTES} bytes`;

/**
 * Parses the count in argument 2. On error, writes the error reply and returns NaN. `pairs` is the option that may
 * follow the count to request pairs (WITHVALUES, WITHSCORES).
 */
export function drawnCount(args: Args, pairs: string, reply: ReplyWriter): number {
  const count = signedCountArgument(args, 2, reply);
  if (Number.isNaN(count)) return count;
  let errorText: string | null = null;
  if (args.count > 4 || (args.count === 4 && !args.equalsIgnoreCase(3, pairs))) errorText = ERR.SYNTAX;
  else if (args.count === 4 && Math.abs(count) > MAX_PAIRS) errorText = ERR.OUT_OF_RANGE;
  if (errorText === null) return count;
  return reply.reject(errorText, Number.NaN);
}

/** Returns a random whole number from 0 to n - 1. */
export function randomBelow(ctx: CommandContext, n: number): number {
  return Math.floor((ctx.random32() / 2 ** 32) * n);
}

/**
 * Writes the array header for `count` elements or pairs. Pairs are flattened in RESP2 and are nested arrays in RESP3.
 */
export function openDrawn(count: number, arePairs: boolean, reply: ReplyWriter): void {
  reply.array(arePairs && reply.resp === 2 ? count * 2 : count);
}

/**
 * Calls `draw` `count` times to write the elements of an array that starts at reply offset `mark`. If the array would
 * exceed MAX_BYTES, it is replaced with an error.
 */
export function drawRepeatedly(reply: ReplyWriter, mark: number, count: number, draw: () => void): void {
  if (count * MIN_ELEMENT_BYTES > MAX_BYTES) return refuse(reply, mark);
  const end = Math.min(reply.max, mark + MAX_BYTES);
  for (let i = 0; i < count; i++) {
    draw();
    if (reply.pos > end) return stop(reply, mark);
  }
}

function stop(reply: ReplyWriter, mark: number): void {
  // Beyond the output limit the connection is closed, so the reply does not matter.
  if (reply.pos > reply.max) return;
  refuse(reply, mark);
}

function refuse(reply: ReplyWriter, mark: number): void {
  reply.rewind(mark);
  reply.error(TOO_LONG);
}
