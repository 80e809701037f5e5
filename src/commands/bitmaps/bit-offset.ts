/** SETBIT and GETBIT, and the offset argument of all bitmap commands. */

import type { CommandContext } from '../../engine/api/command-context.ts';
import type { Args } from '../../resp/args.ts';
import { HASH_SIGN } from '../../resp/ascii.ts';
import { parseInteger } from '../../resp/numbers.ts';
import type { ReplyWriter } from '../../resp/reply-writer.ts';
import { STRING_EVENT } from '../../storage/keyspace/key-events.ts';
import { isStringOrAbsent, reserveFor, resize } from '../strings/string-value.ts';

const BAD_OFFSET = 'ERR bit offset is not an integer or out of range';
const BAD_BIT = 'ERR bit is not an integer or out of range';

/**
 * Parses argument `index` as a bit offset. Returns NaN if it is no integer. If `fieldBits` > 0, the form '#n' is also
 * accepted and means the offset n * `fieldBits`.
 */
export function parseBitOffset(args: Args, index: number, fieldBits: number): number {
  const start = args.starts[index];
  const inFields = fieldBits > 0 && args.length(index) > 0 && args.buf[start] === HASH_SIGN;
  const given = parseInteger(args.buf, inFields ? start + 1 : start, args.ends[index]);
  return inFields ? given * fieldBits : given;
}

/** Like `parseBitOffset`, for an offset within the maximum string length. Returns NaN after an error reply. */
export function bitOffsetArgument(
  ctx: CommandContext,
  args: Args,
  index: number,
  fieldBits: number,
  reply: ReplyWriter,
): number {
  const offset = parseBitOffset(args, index, fieldBits);
  if (offset >= 0 && Math.floor(offset / 8) < ctx.maxBulkBytes) return offset;
  return reply.reject(BAD_OFFSET, Number.NaN);
}

/** The `paddedBytes` of SETBIT. */
export function setbitPadding(args: Args): number {
  return parseBitOffset(args, 2, 0) / 8;
}

export function setbit(ctx: CommandContext, args: Args, reply: ReplyWriter): void {
  const offset = bitOffsetArgument(ctx, args, 2, 0, reply);
  if (Number.isNaN(offset)) return;
  const bit = parseInteger(args.buf, args.starts[3], args.ends[3]);
  if (bit !== 0 && bit !== 1) return reply.error(BAD_BIT);
  const h = ctx.findWrite(1);
  const ks = ctx.ks;
  if (!isStringOrAbsent(ks, h, reply)) return;
  const present = h === 0 ? 0 : ks.valueBytes(h);
  const index = Math.floor(offset / 8);
  const total = Math.max(present, index + 1);
  if (!reserveFor(ctx, total, reply)) return;
  resize(ctx, 1, h, total);
  const at = ks.vStart + index;
  const shift = 7 - (offset & 7);
  const old = (ks.vBuf[at] >> shift) & 1;
  if (old !== bit) ks.vBuf[at] ^= 1 << shift;
  if (old !== bit || total !== present) ctx.signalModified(1, STRING_EVENT.setbit);
  reply.integer(old);
}

export function getbit(ctx: CommandContext, args: Args, reply: ReplyWriter): void {
  const offset = bitOffsetArgument(ctx, args, 2, 0, reply);
  if (Number.isNaN(offset)) return;
  const h = ctx.findRead(1);
  const ks = ctx.ks;
  if (!isStringOrAbsent(ks, h, reply)) return;
  const index = Math.floor(offset / 8);
  if (h === 0 || index >= ks.valueBytes(h)) return reply.integer(0);
  ks.valuePart(h, index, index + 1);
  reply.integer((ks.vBuf[ks.vStart + index] >> (7 - (offset & 7))) & 1);
}
