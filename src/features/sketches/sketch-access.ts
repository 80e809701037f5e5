/** What the handlers of all sketches share. The functions that reject a command throw CommandError. */
import type { CommandContext } from '../../engine/api/command-context.ts';
import { CommandError } from '../../engine/api/command-error.ts';
import { ERR } from '../../engine/api/errors.ts';
import { floatAt, longAt } from '../../engine/api/integer-arguments.ts';
import { KEY_SLACK_BYTES } from '../../engine/api/typed-entry.ts';
import type { Args } from '../../resp/args.ts';
import type { ReplyWriter } from '../../resp/reply-writer.ts';
import type { DataType } from '../../storage/keyspace/data-type.ts';
import { NO_EXPIRY } from '../../storage/keyspace/entry.ts';
import type { KeyEvent } from '../../storage/keyspace/key-events.ts';
import { frameBytes, MAX_SKETCH_BYTES, PAGE_BYTES, Sketch } from './sketch.ts';
import type { SketchShape } from './sketch-type.ts';

export const TOO_LARGE = 'ERR the sketch would be larger than 512 MiB';

/** Rejects the command with this error. Call it only before the first change. */
export function fail(error: string): never {
  throw new CommandError(error);
}

// ---- arguments

/** Parses an integer argument. Fails with `error` if it is malformed or less than `min`. */
export function integerAt(args: Args, arg: number, error: string, min = Number.NEGATIVE_INFINITY): number {
  const value = longAt(args, arg);
  return value >= min ? value : fail(error);
}

/** Parses a floating point argument. Fails with `error` if it is malformed. */
export function doubleAt(args: Args, arg: number, error: string): number {
  const value = floatAt(args, arg);
  return Number.isNaN(value) ? fail(error) : value;
}

// ---- keys

/** Looks up key argument `arg`, and sets `ctx.entry`. Returns null if the key does not exist. */
export function findSketch(ctx: CommandContext, type: DataType, use: 'read' | 'write', arg = 1): Sketch | null {
  const h = (ctx.entry = use === 'read' ? ctx.findRead(arg) : ctx.findWrite(arg));
  if (h === 0) return null;
  if (ctx.ks.typeOf(h) !== type.id) fail(ERR.WRONGTYPE);
  return new Sketch(ctx.ks.arena, ctx.ks.structure(h));
}

/** Reserves memory for `addedBytes` of pages, and for the frame and the key of a sketch of this shape. */
export function reserveSketch(ctx: CommandContext, shape: Omit<SketchShape, 'fields'>, addedBytes: number): boolean {
  const otherBytes = frameBytes(shape.bytes, shape.strings) + ctx.args.length(1) + KEY_SLACK_BYTES;
  return ctx.ks.reserve(addedBytes + PAGE_BYTES + otherBytes, otherBytes);
}

/**
 * Stores a new sketch under key argument 1, which must have been looked up last. If the key exists, its value is
 * replaced and its expiry is kept.
 */
export function createSketch(ctx: CommandContext, type: DataType, shape: SketchShape): Sketch {
  const { ks, db, entry: old } = ctx;
  if (shape.bytes > MAX_SKETCH_BYTES) fail(TOO_LARGE);
  ctx.budget.checkValue(ks, shape.bytes);
  if (!reserveSketch(ctx, shape, shape.bytes)) fail(ERR.OOM);
  const sketch = Sketch.frame(ks.arena, shape.fields, shape.bytes, shape.strings);
  for (let page = 0; page < sketch.pages; page++) sketch.addPage(page);
  const { buf, starts, ends } = ctx.args;
  const expiry = old === 0 ? NO_EXPIRY : ks.expiryOf(old);
  ctx.entry = ks.createStructure(db, ctx.hashOf(1), buf, starts[1], ends[1], type.id, sketch.root, 0, expiry, old);
  return sketch;
}

/** Reports a change of the sketch in `ctx.entry`, whose key is argument 1. */
export function signalChange(ctx: CommandContext, sketch: Sketch, event: KeyEvent, changes = 1): void {
  ctx.ks.setStructure(ctx.db, ctx.entry, sketch.root, 0);
  ctx.signalModified(1, event, changes);
}

/** Writes the reply of an INFO command: a map of integers, to which the caller adds `more` pairs. */
export function replyInfo(reply: ReplyWriter, fields: Record<string, number>, more = 0): void {
  const entries = Object.entries(fields);
  reply.map(entries.length + more);
  for (const [name, value] of entries) {
    reply.simple(name);
    reply.integer(value);
  }
}
