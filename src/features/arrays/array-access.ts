/** Helpers for all array commands: key lookup, and indexes as arguments and replies. They throw CommandError. */
import type { Handle } from '../../../native-free-shm/memory/handle.ts';
import type { CommandContext } from '../../engine/api/command-context.ts';
import { CommandError } from '../../engine/api/command-error.ts';
import { ERR } from '../../engine/api/errors.ts';
import { longAt } from '../../engine/api/integer-arguments.ts';
import type { Args } from '../../resp/args.ts';
import { digitsValue, MAX_INT64, parseInteger } from '../../resp/numbers.ts';
import type { ReplyWriter } from '../../resp/reply-writer.ts';
import type { Element } from './slices.ts';
import { arraysOf, MAX_INDEX, type SparseArrays, TYPE_ARRAY } from './sparse-arrays.ts';

/** A bigint, because comparing a bigint with a number is slow. */
const MAX_SAFE_INDEX = BigInt(Number.MAX_SAFE_INTEGER);

export interface OpenArray {
  readonly arrays: SparseArrays;
  readonly root: Handle;
  /** The handle of the key's entry in the keyspace. */
  readonly entry: Handle;
}

/** Returns the array of an entry that was just looked up, or null for entry 0. */
export function openArray(ctx: CommandContext, entry: Handle): OpenArray | null {
  if (entry === 0) return null;
  if (ctx.ks.typeOf(entry) !== TYPE_ARRAY) throw new CommandError(ERR.WRONGTYPE);
  return { arrays: arraysOf(ctx.ks), root: ctx.ks.structure(entry), entry };
}

/** Looks up the command's key for reading. Returns null if it does not exist. */
export function readArray(ctx: CommandContext): OpenArray | null {
  return openArray(ctx, ctx.findRead(1));
}

/** Works like SparseArrays.scan on the command's key, and raises the work limit by what the array's size justifies. */
export function scanKey(ctx: CommandContext, from: bigint, to: bigint, visit: (element: Element) => boolean): void {
  const array = readArray(ctx);
  if (array === null) return;
  ctx.budget.allowFor(ctx.hashOf(1), array.arrays.memoryBytes(array.root));
  array.arrays.scan(array.root, from, to, visit);
}

/** Parses an index from 0 to `max`. */
export function indexArgument(args: Args, arg: number, max = MAX_INDEX): bigint {
  const plain = parseInteger(args.buf, args.starts[arg], args.ends[arg]);
  if (plain >= 0) return BigInt(plain);
  const index = longAt(args, arg) < 0 ? null : parseUnsigned(args.text(arg));
  if (index === null || index > max) throw new CommandError('ERR invalid array index');
  return index;
}

/** Parses like strtoull in C. Redis accepts these spellings, and propagates them unchanged. */
function parseUnsigned(text: string): bigint | null {
  const [, sign, digits] = /^[ \t-\r]*([+-]?)(\d+)(?:\0|$)/.exec(text) ?? [];
  const value = digits === undefined ? null : digitsValue(digits);
  return value === null || value >= 2n ** 64n ? null : BigInt.asUintN(64, sign === '-' ? -value : value);
}

/** Writes an index or a length. As in Redis, one that exceeds a signed 64-bit integer is a big number. */
export function replyIndex(reply: ReplyWriter, index: bigint): void {
  if (index <= MAX_SAFE_INDEX) reply.integer(Number(index));
  else if (index <= MAX_INT64) reply.bigInteger(index);
  else reply.bigNumber(String(index));
}

/** Writes the value of an element, or the null reply. */
export function replyValue(reply: ReplyWriter, element: Element | null): void {
  if (element === null) reply.null();
  else reply.bulk(element.buf, element.start, element.end);
}
