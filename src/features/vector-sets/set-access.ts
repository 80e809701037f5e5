/** Helpers for all vector set commands: key lookup, parsing of vector and integer arguments, and error replies. */
import type { Handle } from '../../../native-free-shm/memory/handle.ts';
import type { CommandContext } from '../../engine/api/command-context.ts';
import { CommandError } from '../../engine/api/command-error.ts';
import { ERR } from '../../engine/api/errors.ts';
import type { Args } from '../../resp/args.ts';
import { parseFloatStrict, parseLong } from '../../resp/numbers.ts';
import type { ReplyWriter } from '../../resp/reply-writer.ts';
import { MAX_DIMENSIONS, readVector } from '../vectors/distances.ts';
import { TYPE_VECTOR_SET, type VectorSets, vectorSetsOf } from './vector-sets.ts';

/** An error of a vector set command. Its message is the whole error reply, including a code such as ERR. */
export class VectorSetError extends CommandError {}

export const INVALID_VECTOR = 'ERR invalid vector specification';
export const MAX_EF = 1_000_000;

export interface OpenSet {
  readonly sets: VectorSets;
  readonly root: Handle;
  /** The handle of the key's entry in the keyspace. */
  readonly entry: Handle;
}

/** Returns the set of an entry that was just looked up, or null for entry 0. Throws WRONGTYPE. */
export function openSet(ctx: CommandContext, entry: Handle): OpenSet | null {
  if (entry === 0) return null;
  if (ctx.ks.typeOf(entry) !== TYPE_VECTOR_SET) throw new VectorSetError(ERR.WRONGTYPE);
  return { sets: vectorSetsOf(ctx.ks), root: ctx.ks.structure(entry), entry };
}

/** Returns the handle of the element that argument `arg` names, or 0 if the element or the set does not exist. */
export function findElement(set: OpenSet | null, args: Args, arg: number): Handle {
  return set === null ? 0 : set.sets.find(set.root, viewOf(args, arg));
}

/** Returns the bytes of an argument without a copy, so they are valid only as long as `args` is. */
export function viewOf(args: Args, arg: number): Buffer {
  return args.buf.subarray(args.starts[arg], args.ends[arg]);
}

/** Writes a bulk string, or the null reply for null. */
export function replyBytes(reply: ReplyWriter, bytes: Buffer | null): void {
  if (bytes === null) reply.null();
  else reply.bulk(bytes, 0, bytes.length);
}

/** Returns Redis's error for a wrong number of arguments, for the caller to throw. `name` appears as it is given. */
export function wrongArity(name: string): VectorSetError {
  return new VectorSetError(`ERR wrong number of arguments for '${name}' command`);
}

/** Returns the error for a vector with `given` dimensions, where the set has `expected`. */
export function dimensionMismatch(given: number, expected: number): VectorSetError {
  return new VectorSetError(`ERR Vector dimension mismatch - got ${given} but set has ${expected}`);
}

/** Returns the error for a vector with `given` dimensions, where the projection of REDUCE requires `expected`. */
export function inputMismatch(given: number, expected: number): VectorSetError {
  return new VectorSetError(
    `ERR Input dimension mismatch for projection - got ${given} but projection expects ${expected}`,
  );
}

/**
 * Parses argument `arg` as an integer from `min` to `max`. Throws a VectorSetError with the message `error` if the
 * argument is missing, malformed or out of range.
 */
export function integerIn(args: Args, arg: number, min: number, max: number, error: string): number {
  const value = arg < args.count ? parseLong(args.buf, args.starts[arg], args.ends[arg]) : Number.NaN;
  if (!(value >= min && value <= max)) throw new VectorSetError(error);
  return value;
}

/**
 * Parses `FP32 blob` or `VALUES count number …`, starting at argument `arg`. Returns the vector and the index of the
 * next argument. Throws a VectorSetError for an invalid vector.
 */
export function vectorArgument(ctx: CommandContext, arg: number): { vector: Float64Array; next: number } {
  const { args } = ctx;
  if (arg + 1 >= args.count) throw new VectorSetError(INVALID_VECTOR);
  const isBlob = args.equalsIgnoreCase(arg, 'fp32');
  if (!isBlob && !args.equalsIgnoreCase(arg, 'values')) throw new VectorSetError(INVALID_VECTOR);
  const count = isBlob ? args.length(arg + 1) / 4 : integerIn(args, arg + 1, 1, args.count - arg - 2, INVALID_VECTOR);
  if (!Number.isInteger(count) || count < 1 || count > MAX_DIMENSIONS) throw new VectorSetError(INVALID_VECTOR);
  const vector = new Float64Array(count);
  const areFinite = isBlob
    ? readVector(args.buf, args.starts[arg + 1], 'FLOAT32', vector)
    : readValues(args, arg + 2, vector);
  if (!areFinite && !ctx.isRecord) throw new VectorSetError(`${INVALID_VECTOR}: a number is not a finite float32`);
  // A Redis master accepts a vector with non-finite components, and scores it like a zero vector.
  if (!areFinite) vector.fill(0);
  return { vector, next: arg + 2 + (isBlob ? 0 : count) };
}

/**
 * Parses the components of `vector`, starting at argument `first`. Returns false if a component exceeds the float32
 * range. Throws a VectorSetError if an argument is not a number.
 */
function readValues({ buf, starts, ends }: Args, first: number, vector: Float64Array): boolean {
  let areFinite = true;
  for (let i = 0; i < vector.length; i++) {
    vector[i] = Math.fround(parseFloatStrict(buf, starts[first + i], ends[first + i]));
    if (Number.isNaN(vector[i])) throw new VectorSetError(INVALID_VECTOR);
    areFinite &&= Number.isFinite(vector[i]);
  }
  return areFinite;
}
