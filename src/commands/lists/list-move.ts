/** LMOVE and RPOPLPUSH. BLMOVE and BRPOPLPUSH also use `moveElement`. */

import { newBuffer } from '../../../native-free-shm/available-memory.ts';
import type { Handle } from '../../../native-free-shm/memory/handle.ts';
import type { CommandContext } from '../../engine/api/command-context.ts';
import { ERR } from '../../engine/api/errors.ts';
import { reserveRecord } from '../../engine/api/long-records.ts';
import { typedWrite } from '../../engine/api/typed-entry.ts';
import { afterEachServer } from '../../env/module-state.ts';
import type { Args } from '../../resp/args.ts';
import type { ReplyWriter } from '../../resp/reply-writer.ts';
import { TYPE_LIST } from '../../storage/keyspace/entry.ts';
import { finishRemoval, popEvent, pushEvent, tailArgument } from './list-end.ts';
import { pushBytes } from './list-push.ts';
import { effectPop } from './list-remove.ts';

/** Memory to reserve for a new list node and hash table growth, in addition to the element. */
const MOVE_CAPACITY_BYTES = 512 * 1024;

/** A copy of the element being moved. A copy is needed because both lists change. */
let movedElement = Buffer.alloc(256);
afterEachServer(() => (movedElement = Buffer.alloc(256)));

/**
 * Moves an element from key argument `from` to key argument `to`, and replies with it. Returns false if nothing has
 * moved: either the source is absent and there is no reply yet, or there was an error reply.
 */
export function moveElement(
  ctx: CommandContext,
  args: Args,
  from: number,
  to: number,
  fromTail: boolean,
  toTail: boolean,
  reply: ReplyWriter,
): boolean {
  if (!typedWrite(ctx, from, TYPE_LIST, reply) || ctx.entry === 0) return false;
  const source = ctx.entry;
  const sourceSpace = ctx.ks;
  if (!typedWrite(ctx, to, TYPE_LIST, reply)) return false;
  const target = ctx.entry;
  const same = target === source && ctx.ks === sourceSpace;
  const bytes = copyEndElement(ctx, from, source, fromTail);
  const ks = ctx.space(to);
  if (!ks.reserve(bytes * 2 + MOVE_CAPACITY_BYTES)) return reply.reject(ERR.OOM, false);
  const isOwnRecord = ks === sourceSpace && !ctx.isCrossShard;
  if (!isOwnRecord && !reserveRecord(ctx, ks, 1, bytes, reply)) return false;
  reply.bulk(movedElement, 0, bytes);
  if (same) {
    rotate(ctx, from, source, bytes, fromTail, toTail);
    ctx.signalModified(to, pushEvent(toTail));
    ctx.signalModified(from, popEvent(fromTail), 0);
  } else {
    pushBytes(ctx, to, target, movedElement, 0, bytes, toTail);
    ctx.signalModified(to, pushEvent(toTail));
    ctx.space(from);
    removeEnd(ctx, from, source, fromTail);
  }
  if (isOwnRecord) return true;
  effectPop(ctx, args, from, 1, fromTail);
  const effect = ctx.effect(to, 3);
  effect.argText(toTail ? 'RPUSH' : 'LPUSH');
  effect.arg(args.buf, args.starts[to], args.ends[to]);
  effect.arg(movedElement, 0, bytes);
  return true;
}

/** Copies the first or last element of the source list into `movedElement` and returns its length. */
function copyEndElement(ctx: CommandContext, from: number, source: Handle, fromTail: boolean): number {
  const ks = ctx.space(from);
  const { lists } = ks.values;
  lists.open(ks.structure(source), ks.encodingOf(source));
  lists.seek(fromTail ? -1 : 0);
  lists.load();
  const { vBuf, vStart, vEnd } = lists.list;
  const bytes = vEnd - vStart;
  if (movedElement.length < bytes) movedElement = newBuffer(bytes * 2);
  vBuf.copy(movedElement, 0, vStart, vEnd);
  return bytes;
}

function removeEnd(ctx: CommandContext, from: number, source: Handle, fromTail: boolean): void {
  const { ks } = ctx;
  const { lists } = ks.values;
  lists.open(ks.structure(source), ks.encodingOf(source));
  lists.removeRange(fromTail ? lists.length() - 1 : 0, 1);
  finishRemoval(ctx, from, source, popEvent(fromTail), 0);
}

/** Moves the element within one list. It is pushed first, so the list never becomes empty. */
function rotate(ctx: CommandContext, arg: number, h: Handle, bytes: number, fromTail: boolean, toTail: boolean): void {
  const { ks } = ctx;
  const { lists } = ks.values;
  lists.open(ks.structure(h), ks.encodingOf(h));
  if (fromTail !== toTail) {
    lists.followKey(ctx.db, ctx.args.buf, ctx.args.starts[arg], ctx.args.ends[arg]);
    lists.push(!toTail, movedElement, 0, bytes);
    lists.removeRange(fromTail ? lists.length() - 1 : 0, 1);
  }
  lists.settle();
  ks.setStructure(ctx.db, h, lists.root, lists.encoding);
}

export function lmove(ctx: CommandContext, args: Args, reply: ReplyWriter): void {
  const fromTail = tailArgument(args, 3);
  const toTail = tailArgument(args, 4);
  if (fromTail === null || toTail === null) return reply.error(ERR.SYNTAX);
  move(ctx, args, fromTail, toTail, reply);
}

/** Runs LMOVE or RPOPLPUSH from key argument 1 to key argument 2. Replies with null if the source does not exist. */
export function move(ctx: CommandContext, args: Args, fromTail: boolean, toTail: boolean, reply: ReplyWriter): void {
  const mark = reply.mark();
  if (!moveElement(ctx, args, 1, 2, fromTail, toTail, reply) && reply.mark() === mark) reply.null();
}
