/** BITFIELD and BITFIELD_RO. All arguments are parsed before the first operation runs. */

import type { CommandContext } from '../../engine/api/command-context.ts';
import { ERR } from '../../engine/api/errors.ts';
import type { Args } from '../../resp/args.ts';
import { MAX_INT64, parseInt64, parseInteger } from '../../resp/numbers.ts';
import type { ReplyWriter } from '../../resp/reply-writer.ts';
import { STRING_EVENT } from '../../storage/keyspace/key-events.ts';
import type { Keyspace } from '../../storage/keyspace/keyspace.ts';
import {
  EXACT_BITS,
  fitBigField,
  fitField,
  OVERFLOW,
  type Overflow,
  readBigField,
  readField,
  writeBigField,
  writeField,
} from '../../storage/types/strings/bit-fields.ts';
import { isStringOrAbsent, reserveFor, resize } from '../strings/string-value.ts';
import { bitOffsetArgument, parseBitOffset } from './bit-offset.ts';

const BAD_TYPE = 'ERR Invalid bitfield type. Use something like i16 u8. Note that u64 is not supported but i64 is.';
const BAD_OVERFLOW = 'ERR Invalid OVERFLOW type specified';
const ONLY_GET = 'ERR BITFIELD_RO only supports the GET subcommand';
const MAX_FIELD_BITS = 64;
const LETTER_I = 0x69;
const LETTER_U = 0x75;
const NO_BYTES = Buffer.alloc(0);

type Action = 'get' | 'set' | 'incrby';

/** One GET, SET or INCRBY operation of BITFIELD. `value` is a number if |value| < 2^52, otherwise a bigint. */
interface FieldOperation {
  action: Action;
  signed: boolean;
  bits: number;
  bitOffset: number;
  value: number | bigint;
  overflow: Overflow;
}

/**
 * Parses a type such as `i16` or `u8`. Returns its width in bits, negated if it is signed, or 0 after an error reply.
 */
function typeArgument(args: Args, index: number, reply: ReplyWriter): number {
  const start = args.starts[index];
  const letter = args.length(index) > 0 ? args.buf[start] : 0;
  // As in Redis, a zero byte ends the type.
  let end = start;
  while (end < args.ends[index] && args.buf[end] !== 0) end++;
  const bits = parseInteger(args.buf, start + 1, end);
  if (letter === LETTER_I && bits >= 1 && bits <= MAX_FIELD_BITS) return -bits;
  if (letter === LETTER_U && bits >= 1 && bits <= 63) return bits;
  return reply.reject(BAD_TYPE, 0);
}

function overflowArgument(args: Args, index: number, reply: ReplyWriter): Overflow | null {
  if (args.equalsIgnoreCase(index, 'wrap')) return OVERFLOW.wrap;
  if (args.equalsIgnoreCase(index, 'sat')) return OVERFLOW.saturate;
  if (args.equalsIgnoreCase(index, 'fail')) return OVERFLOW.fail;
  return reply.reject(BAD_OVERFLOW, null);
}

/**
 * Parses an int64 argument. Returns a number if the value is small enough for exact double arithmetic, otherwise a
 * bigint. Returns null after an error reply.
 */
function valueArgument(args: Args, index: number, reply: ReplyWriter): number | bigint | null {
  const value = parseInteger(args.buf, args.starts[index], args.ends[index]);
  if (Math.abs(value) < 2 ** EXACT_BITS) return value;
  const big = parseInt64(args.buf, args.starts[index], args.ends[index]);
  if (big === null) reply.error(ERR.NOT_INTEGER);
  return big;
}

function actionAt(args: Args, index: number): Action | null {
  const following = args.count - index - 1;
  if (following >= 2 && args.equalsIgnoreCase(index, 'get')) return 'get';
  if (following >= 3 && args.equalsIgnoreCase(index, 'set')) return 'set';
  if (following >= 3 && args.equalsIgnoreCase(index, 'incrby')) return 'incrby';
  return null;
}

/** Returns the operation that begins at argument `index`, or null after an error reply. */
function operationAt(
  ctx: CommandContext,
  args: Args,
  index: number,
  overflow: Overflow,
  reply: ReplyWriter,
): FieldOperation | null {
  const action = actionAt(args, index);
  if (action === null) return reply.reject(ERR.SYNTAX, null);
  const type = typeArgument(args, index + 1, reply);
  if (type === 0) return null;
  const bits = Math.abs(type);
  const bitOffset = bitOffsetArgument(ctx, args, index + 2, bits, reply);
  if (Number.isNaN(bitOffset)) return null;
  const value = action === 'get' ? 0 : valueArgument(args, index + 3, reply);
  if (value === null) return null;
  return { action, signed: type < 0, bits, bitOffset, value, overflow };
}

/** Returns all operations of the command, or null after an error reply. */
function readOperations(ctx: CommandContext, args: Args, reply: ReplyWriter): FieldOperation[] | null {
  const operations: FieldOperation[] = [];
  let overflow: Overflow = OVERFLOW.wrap;
  for (let i = 2; i < args.count;) {
    if (i + 1 < args.count && args.equalsIgnoreCase(i, 'overflow')) {
      const chosen = overflowArgument(args, i + 1, reply);
      if (chosen === null) return null;
      overflow = chosen;
      i += 2;
      continue;
    }
    const operation = operationAt(ctx, args, i, overflow, reply);
    if (operation === null) return null;
    operations.push(operation);
    i += operation.action === 'get' ? 3 : 4;
  }
  return operations;
}

/** Returns the string length in bytes that the SET and INCRBY operations require, or 0 if there are only GETs. */
function requiredLength(operations: readonly FieldOperation[]): number {
  let bytes = 0;
  for (const { action, bitOffset, bits } of operations) {
    if (action !== 'get') bytes = Math.max(bytes, Math.floor((bitOffset + bits - 1) / 8) + 1);
  }
  return bytes;
}

/** The `paddedBytes` of BITFIELD. It takes each field for one of the greatest width. */
export function bitfieldPadding(args: Args): number {
  let bits = 0;
  for (let i = 2; i < args.count; i++) {
    const action = actionAt(args, i);
    if (action === 'set' || action === 'incrby') bits = Math.max(bits, parseBitOffset(args, i + 2, MAX_FIELD_BITS));
  }
  return bits / 8;
}

function replyField(reply: ReplyWriter, buf: Buffer, start: number, end: number, operation: FieldOperation): void {
  const { bitOffset, bits, signed } = operation;
  if (bits <= EXACT_BITS) reply.integer(readField(buf, start, end, bitOffset, bits, signed));
  else reply.bigInteger(readBigField(buf, start, end, bitOffset, bits, signed));
}

/** Runs SET or INCRBY on the value that `ks.value` has loaded, and replies. Returns true if the field has changed. */
function runWrite(ks: Keyspace, operation: FieldOperation, reply: ReplyWriter): boolean {
  const { action, bits, signed, value } = operation;
  // SET on an unsigned field reinterprets a negative value as a uint64, which requires the bigint path.
  const castsSign = action === 'set' && !signed && value < 0;
  if (bits > EXACT_BITS || typeof value === 'bigint' || castsSign) return runBigWrite(ks, operation, reply);
  const { vBuf, vStart, vEnd } = ks;
  const old = readField(vBuf, vStart, vEnd, operation.bitOffset, bits, signed);
  const wanted = action === 'set' ? value : old + value;
  const stored = fitField(wanted, bits, signed, operation.overflow);
  if (Number.isNaN(stored)) {
    reply.null();
    return false;
  }
  writeField(vBuf, vStart, operation.bitOffset, bits, stored);
  reply.integer(action === 'set' ? old : stored);
  return stored !== old;
}

/**
 * Returns true if SET must store the maximum. Redis computes the distance from a value to the maximum in int64, which
 * overflows for values near -2^63: SET with OVERFLOW SAT then stores the maximum in a signed field. Skein does the
 * same, so that the same commands give the same data.
 */
function saturatesUpwards({ signed, bits, overflow }: FieldOperation, value: bigint): boolean {
  if (!signed || bits === 64 || overflow !== OVERFLOW.saturate) return false;
  return (1n << BigInt(bits - 1)) - 1n - value > MAX_INT64;
}

function runBigWrite(ks: Keyspace, operation: FieldOperation, reply: ReplyWriter): boolean {
  const { action, bits, signed } = operation;
  const { vBuf, vStart, vEnd } = ks;
  let value = BigInt(operation.value);
  if (action === 'set' && !signed) value = BigInt.asUintN(64, value);
  if (action === 'set' && saturatesUpwards(operation, value)) value = MAX_INT64;
  const old = readBigField(vBuf, vStart, vEnd, operation.bitOffset, bits, signed);
  const stored = fitBigField(action === 'set' ? value : old + value, bits, signed, operation.overflow);
  if (stored === null) {
    reply.null();
    return false;
  }
  writeBigField(vBuf, vStart, operation.bitOffset, bits, stored);
  reply.bigInteger(action === 'set' ? old : stored);
  return stored !== old;
}

function runReads(ctx: CommandContext, operations: readonly FieldOperation[], reply: ReplyWriter): void {
  const h = ctx.findRead(1);
  const ks = ctx.ks;
  if (!isStringOrAbsent(ks, h, reply)) return;
  reply.array(operations.length);
  // Only a long frame is read in parts. A short one would be decompressed as a whole for each field.
  const isInParts = h !== 0 && !ks.quickValue(h);
  for (const operation of operations) {
    if (isInParts)
      ks.valuePart(h, Math.floor(operation.bitOffset / 8), Math.ceil((operation.bitOffset + operation.bits) / 8));
    if (h === 0) replyField(reply, NO_BYTES, 0, 0, operation);
    else replyField(reply, ks.vBuf, ks.vStart, ks.vEnd, operation);
  }
}

function runWrites(
  ctx: CommandContext,
  operations: readonly FieldOperation[],
  needed: number,
  reply: ReplyWriter,
): void {
  const h = ctx.findWrite(1);
  const ks = ctx.ks;
  if (!isStringOrAbsent(ks, h, reply)) return;
  const present = h === 0 ? 0 : ks.valueBytes(h);
  const total = Math.max(present, needed);
  if (!reserveFor(ctx, total, reply)) return;
  resize(ctx, 1, h, total);
  let changes = 0;
  reply.array(operations.length);
  for (const operation of operations) {
    if (operation.action === 'get') replyField(reply, ks.vBuf, ks.vStart, ks.vEnd, operation);
    else if (runWrite(ks, operation, reply)) changes++;
  }
  // Extending the string counts as a change, even if every write failed with OVERFLOW FAIL.
  const counted = total === present ? changes : Math.max(changes, 1);
  if (counted > 0) ctx.signalModified(1, STRING_EVENT.setbit, counted);
}

export function bitfield(ctx: CommandContext, args: Args, reply: ReplyWriter): void {
  const operations = readOperations(ctx, args, reply);
  if (operations === null) return;
  const needed = requiredLength(operations);
  if (needed === 0) runReads(ctx, operations, reply);
  else runWrites(ctx, operations, needed, reply);
}

export function bitfieldRo(ctx: CommandContext, args: Args, reply: ReplyWriter): void {
  const operations = readOperations(ctx, args, reply);
  if (operations === null) return;
  if (requiredLength(operations) > 0) return reply.error(ONLY_GET);
  runReads(ctx, operations, reply);
}
