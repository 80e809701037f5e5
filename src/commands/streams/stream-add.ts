/** XADD and XTRIM. */

import type { Handle } from '../../../native-free-shm/memory/handle.ts';
import type { CommandContext } from '../../engine/api/command-context.ts';
import { ERR } from '../../engine/api/errors.ts';
import { typedWrite } from '../../engine/api/typed-entry.ts';
import type { Args } from '../../resp/args.ts';
import type { ReplyWriter } from '../../resp/reply-writer.ts';
import { NO_EXPIRY, TYPE_STREAM } from '../../storage/keyspace/entry.ts';
import { STREAM_EVENT } from '../../storage/keyspace/key-events.ts';
import { ID_FORM, StreamId } from '../../storage/types/streams/stream-id.ts';
import { MAX_NODE_BYTES, STREAM_LAST_ID, type Streams } from '../../storage/types/streams/stream-value.ts';
import { effectArgument, effectId, replyId, streamsOf } from './stream-arguments.ts';
import { StreamTrimming } from './stream-trimming.ts';

const TOO_SMALL = 'ERR The ID specified in XADD is equal or smaller than the target stream top item';
/** The default memory reservation of a write command leaves at least this many bytes in addition to its arguments. */
const RESERVED_BYTES = 512 * 1024;

const trimming = new StreamTrimming();
const id = new StreamId();
const lastId = new StreamId();

/** Creates key argument `arg` with the stream `root`. */
export function putStream(ctx: CommandContext, args: Args, arg: number, root: Handle): void {
  const { starts, ends, buf } = args;
  ctx.ks.createStructure(ctx.db, ctx.hashOf(arg), buf, starts[arg], ends[arg], TYPE_STREAM, root, 0, NO_EXPIRY, 0);
}

/** Sets `id` to the id of the new entry. Returns false if it would not be greater than `lastId`. */
function chooseId(nowMs: number): boolean {
  if (trimming.idForm === ID_FORM.whole) {
    id.copy(trimming.id);
  } else if (trimming.idForm === ID_FORM.none) {
    id.setMs(nowMs);
    if (id.compare(lastId) <= 0 || id.sameMs(lastId)) {
      id.copy(lastId);
      id.increment();
    }
  } else if (trimming.id.sameMs(lastId)) {
    if (lastId.hasMaxSequence()) return false;
    id.copy(lastId);
    id.increment();
  } else {
    id.copy(trimming.id);
  }
  return id.compare(lastId) > 0;
}

/**
 * Chooses the ID of the new entry and validates the entry. Returns an error message if it cannot be added, otherwise
 * null.
 */
function prepareEntry(streams: Streams, root: Handle, nowMs: number, bytes: number): string | null {
  if (root === 0) lastId.setZero();
  else streams.loadId(root, STREAM_LAST_ID, lastId);
  if (lastId.isMax()) return 'ERR The stream has exhausted the last possible ID, unable to add more items';
  if (!chooseId(nowMs)) return TOO_SMALL;
  return bytes > MAX_NODE_BYTES ? 'ERR Elements are too large to be stored' : null;
}

export function xadd(ctx: CommandContext, args: Args, reply: ReplyWriter): void {
  const idAt = trimming.parse(ctx, args, true, reply);
  if (idAt < 0) return;
  const first = idAt + 1;
  const words = args.count - first;
  if (words < 2 || (words & 1) !== 0) return reply.error("ERR wrong number of arguments for 'xadd' command");
  if (trimming.idForm === ID_FORM.whole && trimming.id.isZero())
    return reply.error('ERR The ID specified in XADD must be greater than 0-0');
  if (!typedWrite(ctx, 1, TYPE_STREAM, reply)) return;
  const streams = streamsOf(ctx);
  if (ctx.entry === 0 && trimming.onlyPresent) return reply.null();
  let root = ctx.entry === 0 ? 0 : ctx.ks.structure(ctx.entry);
  const { idempotent } = trimming;
  const isIdempotent = idempotent.producerAt !== 0;
  if (isIdempotent) {
    idempotent.open(args, first);
    if (trimming.idForm === ID_FORM.none && idempotent.find(ctx, streams, root, id))
      return replyDuplicate(ctx, args, streams, root, reply);
    // An idempotent XADD record without an explicit ID is a duplicate, which Redis 8 journals as the client sent it.
    // Add nothing.
    if (trimming.idForm === ID_FORM.none && ctx.isRecord) return reply.null();
  }
  let bytes = 0;
  for (let i = first; i < args.count; i++) bytes += args.ends[i] - args.starts[i];
  const error = prepareEntry(streams, root, ctx.nowMs, bytes);
  if (error !== null) return reply.error(error);
  const growthBytes =
    streams.growthBytes(root, words >> 1, bytes) + (isIdempotent ? idempotent.growthBytes(streams, root) : 0);
  if (growthBytes > RESERVED_BYTES && !ctx.reserve(growthBytes + RESERVED_BYTES)) return reply.error(ERR.OOM);

  if (root === 0) {
    root = streams.create();
    streams.add(root, id, args, first, words >> 1, bytes);
    putStream(ctx, args, 1, root);
  } else {
    streams.add(root, id, args, first, words >> 1, bytes);
  }
  replyId(reply, id);
  ctx.signalModified(1, STREAM_EVENT.xadd);
  if (trimming.apply(ctx, args, streams, root) > 0) ctx.signalModified(1, STREAM_EVENT.xtrim, 0);
  if ((trimming.idForm !== ID_FORM.whole || trimming.needsEffect) && ctx.isRecorded(1))
    addEffect(ctx, args, streams, root, first);
  if (isIdempotent) idempotent.record(ctx, args, streams, root, id, false);
}

/**
 * Handles a duplicate idempotent XADD: replies with `id`, the entry that the producer added earlier, and counts the
 * duplicate.
 */
function replyDuplicate(ctx: CommandContext, args: Args, streams: Streams, root: Handle, reply: ReplyWriter): void {
  replyId(reply, id);
  trimming.idempotent.record(ctx, args, streams, root, id, true);
  ctx.countChanges();
}

/** Records XADD with the generated id and exact trimming. */
function addEffect(ctx: CommandContext, args: Args, streams: Streams, root: Handle, first: number): void {
  const effect = ctx.effect(1, 3 + trimming.effectArguments + args.count - first);
  effect.argText('XADD');
  effectArgument(effect, args, 1);
  trimming.writeExact(effect, streams, root);
  effectId(effect, id);
  for (let i = first; i < args.count; i++) effectArgument(effect, args, i);
  trimming.recordRest(ctx, args, streams);
}

export function xtrim(ctx: CommandContext, args: Args, reply: ReplyWriter): void {
  if (trimming.parse(ctx, args, false, reply) < 0 || !typedWrite(ctx, 1, TYPE_STREAM, reply)) return;
  if (ctx.entry === 0) return reply.integer(0);
  const streams = streamsOf(ctx);
  const root = ctx.ks.structure(ctx.entry);
  const deleted = trimming.apply(ctx, args, streams, root);
  reply.integer(deleted);
  if (deleted === 0) return;
  ctx.signalModified(1, STREAM_EVENT.xtrim, deleted);
  if (!trimming.needsEffect) return;
  const effect = ctx.effect(1, 2 + trimming.effectArguments);
  effect.argText('XTRIM');
  effectArgument(effect, args, 1);
  trimming.writeExact(effect, streams, root);
  trimming.recordRest(ctx, args, streams);
}
