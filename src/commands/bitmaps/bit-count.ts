/** BITCOUNT and BITPOS, for a whole string or a range of its bytes or bits. */

import type { CommandContext } from '../../engine/api/command-context.ts';
import { ERR } from '../../engine/api/errors.ts';
import { longArgument } from '../../engine/api/integer-arguments.ts';
import type { Args } from '../../resp/args.ts';
import type { ReplyWriter } from '../../resp/reply-writer.ts';
import { countBits, findBit } from '../../storage/types/strings/bit-ranges.ts';
import { isStringOrAbsent } from '../strings/string-value.ts';

const BAD_BIT = 'ERR The bit argument must be 1 or 0.';

/**
 * Returns the number of bits in the unit that argument `index` names: 8 for BYTE, 1 for BIT. Returns 0 after an error
 * reply.
 */
function unitArgument(args: Args, index: number, reply: ReplyWriter): number {
  if (args.equalsIgnoreCase(index, 'bit')) return 1;
  if (args.equalsIgnoreCase(index, 'byte')) return 8;
  return reply.reject(ERR.SYNTAX, 0);
}

/** Converts a possibly negative index, which counts from the end, to an offset from the start. Clamps it to 0. */
function fromStart(index: number, total: number): number {
  return Math.max(index < 0 ? index + total : index, 0);
}

export function bitcount(ctx: CommandContext, args: Args, reply: ReplyWriter): void {
  if (args.count > 5) return reply.error(ERR.SYNTAX);
  const from = args.count > 2 ? longArgument(args, 2, reply) : 0;
  if (Number.isNaN(from)) return;
  // As in Valkey, the end index is optional.
  const to = args.count > 3 ? longArgument(args, 3, reply) : -1;
  if (Number.isNaN(to)) return;
  const unitBits = args.count === 5 ? unitArgument(args, 4, reply) : 8;
  if (unitBits === 0) return;
  const h = ctx.findRead(1);
  const ks = ctx.ks;
  if (!isStringOrAbsent(ks, h, reply)) return;
  // Two negative indexes with start > end are an empty range, even if both would be clamped to 0.
  if (h === 0 || (from < 0 && to < 0 && from > to)) return reply.integer(0);
  const total = (ks.valueBytes(h) * 8) / unitBits;
  const first = fromStart(from, total);
  const last = Math.min(fromStart(to, total), total - 1);
  ks.valuePart(h, Math.floor((first * unitBits) / 8), Math.ceil(((last + 1) * unitBits) / 8));
  reply.integer(countBits(ks.vView, ks.vStart, first * unitBits, (last + 1) * unitBits - 1));
}

export function bitpos(ctx: CommandContext, args: Args, reply: ReplyWriter): void {
  const bit = longArgument(args, 2, reply);
  if (Number.isNaN(bit)) return;
  if (bit !== 0 && bit !== 1) return reply.error(BAD_BIT);
  if (args.count > 6) return reply.error(ERR.SYNTAX);
  const from = args.count > 3 ? longArgument(args, 3, reply) : 0;
  if (Number.isNaN(from)) return;
  const unitBits = args.count === 6 ? unitArgument(args, 5, reply) : 8;
  if (unitBits === 0) return;
  const hasEnd = args.count > 4;
  const to = hasEnd ? longArgument(args, 4, reply) : -1;
  if (Number.isNaN(to)) return;
  const h = ctx.findRead(1);
  const ks = ctx.ks;
  if (!isStringOrAbsent(ks, h, reply)) return;
  // An absent key is an infinite string of zeros.
  if (h === 0) return reply.integer(bit === 0 ? 0 : -1);
  const total = (ks.valueBytes(h) * 8) / unitBits;
  const first = fromStart(from, total);
  const last = Math.min(hasEnd ? fromStart(to, total) : total - 1, total - 1);
  if (first > last) return reply.integer(-1);
  const end = (last + 1) * unitBits;
  ks.valuePart(h, Math.floor((first * unitBits) / 8), Math.ceil(end / 8));
  const found = findBit(ks.vBuf, ks.vStart, first * unitBits, end - 1, bit);
  // Without an explicit end index, the string counts as padded with zeros, so the first clear bit follows it.
  reply.integer(found < 0 && bit === 0 && !hasEnd ? end : found);
}
