/**
 * The conditions IFEQ, IFNE, IFDEQ and IFDNE of SET and DELEX, and DIGEST. A digest is XXH3 in 16 hexadecimal digits.
 */

import type { Handle } from '../../../native-free-shm/memory/handle.ts';
import type { CommandContext } from '../../engine/api/command-context.ts';
import type { Args } from '../../resp/args.ts';
import type { ReplyWriter } from '../../resp/reply-writer.ts';
import type { Keyspace } from '../../storage/keyspace/keyspace.ts';
import { digestText } from '../../storage/types/strings/xxh3.ts';
import { OPTION } from './string-options.ts';
import { equalsArgument, isStringOrAbsent } from './string-value.ts';

const DIGEST_DIGITS = 16;
const BY_DIGEST = OPTION.ifdeq | OPTION.ifdne;
const FOR_EQUAL = OPTION.ifeq | OPTION.ifdeq;

/**
 * Checks that argument `arg` is 16 characters long if `bits` selects IFDEQ or IFDNE. Returns false after an error
 * reply.
 */
export function isComparable(args: Args, arg: number, bits: number, reply: ReplyWriter): boolean {
  if ((bits & BY_DIGEST) === 0 || args.length(arg) === DIGEST_DIGITS) return true;
  return reply.reject('ERR must be exactly 16 hexadecimal characters', false);
}

/**
 * Returns true if the string in entry `h` satisfies the IFEQ, IFNE, IFDEQ or IFDNE condition in `bits` against argument
 * `arg`.
 */
export function comparisonHolds(ks: Keyspace, h: Handle, args: Args, arg: number, bits: number): boolean {
  const isEqual =
    (bits & BY_DIGEST) === 0 ? equalsArgument(ks, h, args, arg) : args.equalsIgnoreCase(arg, digestOf(ks, h));
  return isEqual === ((bits & FOR_EQUAL) !== 0);
}

function digestOf(ks: Keyspace, h: Handle): string {
  ks.value(h);
  return digestText(ks.vBuf, ks.vStart, ks.vEnd);
}

export function digest(ctx: CommandContext, _args: Args, reply: ReplyWriter): void {
  const h = ctx.findRead(1);
  if (!isStringOrAbsent(ctx.ks, h, reply)) return;
  if (h === 0) reply.null();
  else reply.bulkText(digestOf(ctx.ks, h));
}
