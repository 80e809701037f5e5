/**
 * VADD, VREM and VSETATTR. Their results depend only on the set and the arguments, so each command is journaled and
 * propagated verbatim.
 */
import type { CommandContext } from '../../engine/api/command-context.ts';
import { ERR } from '../../engine/api/errors.ts';
import type { Args } from '../../resp/args.ts';
import { parseInt64 } from '../../resp/numbers.ts';
import type { ReplyWriter } from '../../resp/reply-writer.ts';
import { NO_EXPIRY } from '../../storage/keyspace/entry.ts';
import { EVENT_CLASS, GENERIC_EVENT, keyEvents } from '../../storage/keyspace/key-events.ts';
import { MAX_DIMENSIONS } from '../vectors/distances.ts';
import {
  dimensionMismatch,
  findElement,
  INVALID_VECTOR,
  inputMismatch,
  integerIn,
  MAX_EF,
  openSet,
  VectorSetError,
  vectorArgument,
  viewOf,
  wrongArity,
} from './set-access.ts';
import { DEFAULT_EF, encode, M_OPTION, project, type Quantization, type Shape } from './stored-vector.ts';
import { MAX_TEXT_BYTES, ROOT, TYPE_VECTOR_SET, vectorSetsOf } from './vector-sets.ts';

const EVENT = keyEvents(EVENT_CLASS.module, ['vadd', 'vrem', 'vsetattr']);
/** Extra memory to reserve for the key's entry and for growth of the keyspace's hash table. */
const SLACK_BYTES = 1 << 20;

interface Addition {
  /** The dimensions, quantization and M that the arguments request. */
  readonly shape: Shape;
  readonly vector: Float64Array;
  readonly name: Buffer;
  readonly attributes: Buffer | null;
  readonly efConstruction: number;
}

function textArgument(args: Args, arg: number): Buffer {
  if (args.length(arg) > MAX_TEXT_BYTES)
    throw new VectorSetError(`ERR the name or the attributes of an element are longer than ${MAX_TEXT_BYTES} bytes`);
  return viewOf(args, arg);
}

/** Returns the dimensions of REDUCE. Redis keeps only their low 32 bits, where 0 means no projection. */
function reducedDimensions(ctx: CommandContext, args: Args): number {
  const recorded = ctx.isRecord ? parseInt64(args.buf, args.starts[3], args.ends[3]) : null;
  return recorded === null
    ? integerIn(args, 3, 1, MAX_DIMENSIONS, INVALID_VECTOR)
    : Number(BigInt.asUintN(32, recorded));
}

function readAddition(ctx: CommandContext, args: Args): Addition {
  const hasReduce = args.equalsIgnoreCase(2, 'reduce');
  const reduced = hasReduce ? reducedDimensions(ctx, args) : 0;
  const { vector, next } = vectorArgument(ctx, hasReduce ? 4 : 2);
  if (reduced > vector.length) throw new VectorSetError(INVALID_VECTOR);
  if (next === args.count) throw wrongArity('VADD');
  let quantization: Quantization = 'int8';
  let m: number = M_OPTION.usual;
  let attributes: Buffer | null = null;
  let efConstruction: number = DEFAULT_EF.construction;
  for (let arg = next + 1; arg < args.count; arg++) {
    const takes = (word: string): boolean => arg + 1 < args.count && args.equalsIgnoreCase(arg, word);
    if (args.equalsIgnoreCase(arg, 'noquant')) quantization = 'f32';
    else if (args.equalsIgnoreCase(arg, 'q8')) quantization = 'int8';
    else if (args.equalsIgnoreCase(arg, 'bin')) quantization = 'bin';
    else if (takes('m')) m = integerIn(args, ++arg, M_OPTION.min, M_OPTION.max, 'ERR invalid M');
    else if (takes('setattr')) attributes = textArgument(args, ++arg);
    else if (takes('ef')) efConstruction = integerIn(args, ++arg, 1, MAX_EF, 'ERR invalid EF');
    // CAS asks Redis to search for the element's neighbors in the background. Skein always does that, so CAS is
    // ignored.
    else if (!args.equalsIgnoreCase(arg, 'cas')) throw new VectorSetError('ERR invalid option after element');
  }
  const inputDimensions = reduced === 0 ? 0 : vector.length;
  const shape: Shape = { dimensions: reduced || vector.length, inputDimensions, quantization, m };
  return { shape, vector, name: textArgument(args, next), attributes, efConstruction };
}

function checkShape({ shape: asked, vector }: Addition, { dimensions, inputDimensions, quantization, m }: Shape): void {
  if (asked.quantization !== quantization)
    throw new VectorSetError('ERR asked quantization mismatch with existing vector set');
  if (asked.m !== m) throw new VectorSetError('ERR asked M value mismatch with existing vector set');
  if (inputDimensions === 0) {
    if (vector.length !== dimensions) throw dimensionMismatch(vector.length, dimensions);
    if (asked.inputDimensions !== 0)
      throw new VectorSetError('ERR cannot add projection to existing set without projection');
  } else {
    if (asked.inputDimensions === 0 || asked.dimensions !== dimensions)
      throw dimensionMismatch(vector.length, dimensions);
    if (vector.length !== inputDimensions) throw inputMismatch(vector.length, inputDimensions);
  }
}

export function vadd(ctx: CommandContext, args: Args, reply: ReplyWriter): void {
  const addition = readAddition(ctx, args);
  const { shape, vector, name, attributes } = addition;
  const set = openSet(ctx, ctx.findWrite(1));
  const { ks } = ctx;
  const sets = vectorSetsOf(ks);
  if (set !== null) checkShape(addition, sets.shape(set.root));
  const stored = encode(shape, shape.inputDimensions === 0 ? vector : project(vector, shape.dimensions));
  const growth = sets.growthBytes(set?.root ?? 0, shape, name.length + (attributes?.length ?? 0));
  if (!ctx.reserve(growth + args.length(1) + SLACK_BYTES)) throw new VectorSetError(ERR.OOM);

  const root = set?.root ?? sets.create(shape);
  sets.rows.setEfConstruction(sets.arena.word(root, ROOT.rows), addition.efConstruction);
  const old = sets.find(root, name);
  if (old !== 0) sets.setVector(root, old, stored);
  const element = old || sets.add(root, name, stored);
  // As in Redis, an empty string removes the attributes of an existing element, but is stored for a new element.
  if (attributes !== null) sets.setAttributes(root, element, old !== 0 && attributes.length === 0 ? null : attributes);
  if (set !== null) ks.setStructure(ctx.db, set.entry, root, 0);
  else
    ks.createStructure(
      ctx.db,
      ctx.hashOf(1),
      args.buf,
      args.starts[1],
      args.ends[1],
      TYPE_VECTOR_SET,
      root,
      0,
      NO_EXPIRY,
      0,
    );
  ctx.signalModified(1, EVENT.vadd);
  reply.boolean(old === 0);
}

export function vrem(ctx: CommandContext, args: Args, reply: ReplyWriter): void {
  const set = openSet(ctx, ctx.findWrite(1));
  const element = findElement(set, args, 2);
  if (set === null || element === 0) return reply.boolean(false);
  set.sets.remove(set.root, element);
  ctx.signalModified(1, EVENT.vrem);
  if (set.sets.count(set.root) > 0) ctx.ks.setStructure(ctx.db, set.entry, set.root, 0);
  else {
    ctx.ks.remove(ctx.db, set.entry);
    ctx.signalModified(1, GENERIC_EVENT.del, 0);
  }
  reply.boolean(true);
}

export function vsetattr(ctx: CommandContext, args: Args, reply: ReplyWriter): void {
  const set = openSet(ctx, ctx.findWrite(1));
  const element = findElement(set, args, 2);
  if (set === null || element === 0) return reply.boolean(false);
  set.sets.setAttributes(set.root, element, args.length(3) === 0 ? null : textArgument(args, 3));
  ctx.ks.setStructure(ctx.db, set.entry, set.root, 0);
  ctx.signalModified(1, EVENT.vsetattr);
  reply.boolean(true);
}
