/** The commands that read a vector set without a search. */

import { newArray } from '../../../native-free-shm/available-memory.ts';
import type { Handle, HandleArray } from '../../../native-free-shm/memory/handle.ts';
import type { CommandContext } from '../../engine/api/command-context.ts';
import { drawRepeatedly, randomBelow } from '../../engine/api/repeated-draws.ts';
import type { Args } from '../../resp/args.ts';
import type { ReplyWriter } from '../../resp/reply-writer.ts';
import {
  findElement,
  integerIn,
  type OpenSet,
  openSet,
  replyBytes,
  VectorSetError,
  viewOf,
  wrongArity,
} from './set-access.ts';
import { embedding, NUMBERS_AT, RANGE_AT } from './stored-vector.ts';
import { ROOT } from './vector-sets.ts';

const ANY = Number.POSITIVE_INFINITY;
/**
 * Up to this many distinct random elements are drawn by rejection sampling. For more, an array of all elements is
 * shuffled.
 */
const MAX_SAMPLED = 65536;

const readSet = (ctx: CommandContext): OpenSet | null => openSet(ctx, ctx.findRead(1));

export function vcard(ctx: CommandContext, _args: Args, reply: ReplyWriter): void {
  const set = readSet(ctx);
  reply.integer(set === null ? 0 : set.sets.count(set.root));
}

export function vdim(ctx: CommandContext, _args: Args, reply: ReplyWriter): void {
  const set = readSet(ctx);
  if (set === null) reply.error('ERR key does not exist');
  else reply.integer(set.sets.shape(set.root).dimensions);
}

export function vismember(ctx: CommandContext, args: Args, reply: ReplyWriter): void {
  reply.boolean(findElement(readSet(ctx), args, 2) !== 0);
}

export function vgetattr(ctx: CommandContext, args: Args, reply: ReplyWriter): void {
  const set = readSet(ctx);
  const element = findElement(set, args, 2);
  replyBytes(reply, set === null || element === 0 ? null : set.sets.attributes(element));
}

export function vemb(ctx: CommandContext, args: Args, reply: ReplyWriter): void {
  for (let arg = 3; arg < args.count; arg++)
    if (!args.equalsIgnoreCase(arg, 'raw')) return reply.error('ERR invalid option');
  const set = readSet(ctx);
  const element = findElement(set, args, 2);
  if (set === null || element === 0) return reply.null();
  const shape = set.sets.shape(set.root);
  const stored = set.sets.stored(set.root, element);
  if (args.count === 3) {
    reply.array(shape.dimensions);
    for (const number of embedding(shape, stored)) reply.double(number);
    return;
  }
  const hasRange = shape.quantization === 'int8';
  reply.array(hasRange ? 4 : 3);
  reply.simple(shape.quantization);
  reply.bulk(stored, NUMBERS_AT, stored.length);
  reply.double(stored.readDoubleLE(0));
  if (hasRange) reply.double(stored.readFloatLE(RANGE_AT));
}

export function vinfo(ctx: CommandContext, _args: Args, reply: ReplyWriter): void {
  const set = readSet(ctx);
  if (set === null) return reply.nullArray();
  const { sets, root } = set;
  const shape = sets.shape(root);
  const graph = sets.graph(root);
  // `vset-uid` and `hnsw-max-node-uid` are ids that Redis assigns to its sets and nodes. They are reported as 0 because
  // clients expect the fields.
  const numbers = Object.entries({
    'hnsw-m': shape.m,
    'vector-dim': shape.dimensions,
    'projection-input-dim': shape.inputDimensions,
    size: sets.count(root),
    'max-level': Math.max(0, graph?.topLayer() ?? 0),
    'attributes-count': sets.arena.word(root, ROOT.attributes),
    'vset-uid': 0,
    'hnsw-max-node-uid': 0,
    'hnsw-linked': graph?.linked ?? 0,
    'hnsw-backlog': graph?.backlog ?? 0,
  });
  reply.map(1 + numbers.length);
  reply.simple('quant-type');
  reply.simple(shape.quantization);
  for (const [name, number] of numbers) {
    reply.simple(name);
    reply.integer(number);
  }
}

export function vrandmember(ctx: CommandContext, args: Args, reply: ReplyWriter): void {
  if (args.count > 3) throw wrongArity('VRANDMEMBER');
  const count = args.count === 3 ? integerIn(args, 2, -ANY, ANY, 'ERR COUNT value is not an integer') : null;
  const set = count === 0 ? null : readSet(ctx);
  if (set === null) return count === null ? reply.null() : reply.emptyArray();
  const { sets, root } = set;
  const size = sets.count(root);
  const draw = (): void => sets.replyName(root, sets.elementAt(root, randomBelow(ctx, size)), reply);
  if (count === null) return draw();
  if (count < 0) {
    const mark = reply.mark();
    reply.array(-count);
    return drawRepeatedly(reply, mark, -count, draw);
  }
  const wanted = Math.min(count, size);
  reply.array(wanted);
  for (const element of distinctElements(ctx, set, wanted)) sets.replyName(root, element, reply);
}

/** Returns `count` distinct elements, in random order. */
function distinctElements(ctx: CommandContext, { sets, root }: OpenSet, count: number): Iterable<Handle> {
  const size = sets.count(root);
  if (count <= MAX_SAMPLED && count * 4 <= size) {
    const drawn = new Set<Handle>();
    while (drawn.size < count) drawn.add(sets.elementAt(root, randomBelow(ctx, size)));
    return drawn;
  }
  const elements = newArray(Int32Array, size) as HandleArray;
  for (let i = 0; i < size; i++) elements[i] = i === 0 ? sets.elementAt(root, 0) : sets.nextElement();
  for (let i = 0; i < count; i++) {
    const other = i + randomBelow(ctx, size - i);
    const element = elements[other];
    elements[other] = elements[i];
    elements[i] = element;
  }
  return elements.subarray(0, count);
}

/** Returns the first character of a VRANGE bound: `-`, `+`, `[` or `(`. Throws a VectorSetError for any other bound. */
function boundKind(args: Args, arg: number, which: string): string {
  const kind = args.textPrefix(arg, 1);
  const kinds = args.length(arg) === 1 ? ['-', '+'] : ['[', '('];
  if (!kinds.includes(kind)) throw new VectorSetError(`ERR invalid ${which} range format`);
  return kind;
}

export function vrange(ctx: CommandContext, args: Args, reply: ReplyWriter): void {
  if (args.count > 5) throw wrongArity('VRANGE');
  const limit = args.count === 5 ? integerIn(args, 4, -ANY, ANY, 'ERR invalid COUNT value') : -1;
  const [from, to] = [boundKind(args, 2, 'start'), boundKind(args, 3, 'end')];
  if (from === '+' || to === '-') return reply.error("ERR '-' can only be used as first argument, '+' only as second");
  const set = readSet(ctx);
  if (set === null) return reply.emptyArray();
  const { sets, root } = set;
  const start = from === '-' ? 0 : sets.countUpTo(root, viewOf(args, 2).subarray(1), from === '(');
  const end = to === '+' ? sets.count(root) : sets.countUpTo(root, viewOf(args, 3).subarray(1), to === '[');
  const count = Math.max(0, Math.min(end - start, limit < 0 ? ANY : limit));
  reply.array(count);
  for (let i = 0; i < count; i++)
    sets.replyName(root, i === 0 ? sets.elementAt(root, start) : sets.nextElement(), reply);
}
