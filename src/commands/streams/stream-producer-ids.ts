/**
 * The per-stream table of idempotent IDs: XCFGSET, XIDMPRECORD, and the recording of IDs for XADD
 * (stream-idempotence.ts).
 */
import type { Handle } from '../../../native-free-shm/memory/handle.ts';
import type { CommandContext } from '../../engine/api/command-context.ts';
import { ERR } from '../../engine/api/errors.ts';
import { longArgument } from '../../engine/api/integer-arguments.ts';
import { typedWrite } from '../../engine/api/typed-entry.ts';
import type { Args } from '../../resp/args.ts';
import type { ReplyWriter } from '../../resp/reply-writer.ts';
import { TYPE_STREAM } from '../../storage/keyspace/entry.ts';
import { StreamId } from '../../storage/types/streams/stream-id.ts';
import {
  DUPLICATES_F64,
  IDS_ADDED_F64,
  MAX_IDMP_DURATION_S,
  MAX_IDMP_IDS,
  MAX_PRODUCER_ID_BYTES,
} from '../../storage/types/streams/stream-producers.ts';
import { DETACHED_PRODUCERS, type Streams } from '../../storage/types/streams/stream-value.ts';
import { effectArgument, effectId, idArgument, streamsOf } from './stream-arguments.ts';

const MS_PER_S = 1000;
export const PRODUCER_ID_TOO_LONG = 'ERR the producer ID or idempotent ID is too long';

const id = new StreamId();
const present = new StreamId();

/**
 * Returns how long idempotent IDs are retained, in seconds. `own` is the root of the stream's producer table, or 0 if
 * it has none, in which case the server's default applies.
 */
export function idmpDuration(streams: Streams, own: Handle): number {
  return own === 0 ? streams.limits.streamIdmpDuration : streams.producers.duration(own);
}

/** Returns the max number of ids that are kept for each producer. */
export function idmpMaxSize(streams: Streams, own: Handle): number {
  return own === 0 ? streams.limits.streamIdmpMaxSize : streams.producers.maxIds(own);
}

/** Returns the earliest Unix time in ms that is still within the retention period of idempotent IDs. */
export function retentionStartMs(streams: Streams, own: Handle, nowMs: number): number {
  return nowMs - idmpDuration(streams, own) * MS_PER_S + 1;
}

/**
 * Records that `producer` has added the entry `entryId` under the idempotent ID `idempotentId`, or only counts a
 * duplicate if `isRepetition`. Journals XIDMPRECORD in both cases. `root` is the stream at key argument 1.
 */
export function recordId(
  ctx: CommandContext,
  args: Args,
  streams: Streams,
  root: Handle,
  producer: Buffer,
  idempotentId: Buffer,
  entryId: StreamId,
  isRepetition: boolean,
): void {
  const { producers, limits } = streams;
  if (streams.producersOf(root) === 0) {
    streams.setProducers(root, producers.create(limits.streamIdmpDuration, limits.streamIdmpMaxSize));
    effectLimits(ctx, args, streams, root);
  }
  const own = streams.producersOf(root);
  if (isRepetition) {
    producers.addToTotal(own, DUPLICATES_F64, 1);
  } else {
    const since = retentionStartMs(streams, own, ctx.nowMs);
    producers.add(own, producer, idempotentId, entryId, producers.maxIds(own), since);
    producers.addToTotal(own, IDS_ADDED_F64, 1);
  }
  const effect = ctx.effect(1, 5);
  effect.argText('XIDMPRECORD');
  effectArgument(effect, args, 1);
  effect.arg(producer, 0, producer.length);
  effect.arg(idempotentId, 0, idempotentId.length);
  effectId(effect, entryId);
}

/** Journals the stream's idempotency settings as XCFGSET, because the server's defaults may differ during a replay. */
function effectLimits(ctx: CommandContext, args: Args, streams: Streams, root: Handle): void {
  const own = streams.producersOf(root);
  const effect = ctx.effect(1, 6);
  effect.argText('XCFGSET');
  effectArgument(effect, args, 1);
  effect.argText('IDMP-DURATION');
  effect.argNumber(streams.producers.duration(own));
  effect.argText('IDMP-MAXSIZE');
  effect.argNumber(streams.producers.maxIds(own));
}

/**
 * Runs XIDMPRECORD key producer-id idempotent-id entry-id. Records are validated less strictly than client calls: a
 * record may stand for a duplicate XADD, its entry may have been deleted, and it may reuse an idempotent ID that had
 * expired.
 */
export function xidmprecord(ctx: CommandContext, args: Args, reply: ReplyWriter): void {
  if (!idArgument(args, 4, id, reply)) return;
  if (args.length(2) === 0) return reply.error('ERR producer ID must be non-empty');
  if (args.length(3) === 0) return reply.error('ERR idempotent ID must be non-empty');
  if (Math.max(args.length(2), args.length(3)) > MAX_PRODUCER_ID_BYTES) return reply.error(PRODUCER_ID_TOO_LONG);
  if (!typedWrite(ctx, 1, TYPE_STREAM, reply)) return;
  if (ctx.entry === 0) return reply.error(ERR.NO_SUCH_KEY);
  const streams = streamsOf(ctx);
  const root = ctx.ks.structure(ctx.entry);
  if (!ctx.isRecord && !streams.find(root, id)) return reply.error('ERR No such message in stream');
  const [producer, idempotentId] = [args.bytes(2), args.bytes(3)];
  const own = streams.producersOf(root);
  const since = retentionStartMs(streams, own, ctx.nowMs);
  const isKnown = own !== 0 && streams.producers.find(own, producer, idempotentId, since, present);
  const isSame = isKnown && present.compare(id) === 0;
  if (!ctx.isRecord) {
    if (isSame) return reply.ok();
    if (isKnown) return reply.error('ERR IID already exists for this producer with a different stream ID');
  }
  if (!ctx.reserve(streams.producers.growthBytes(own, producer, idempotentId))) return reply.error(ERR.OOM);
  recordId(ctx, args, streams, root, producer, idempotentId, id, isSame);
  reply.ok();
  ctx.countChanges();
}

/**
 * Parses the XCFGSET option at argument `at`, whose value must be between 1 and `max`. `before` is the value from an
 * earlier occurrence of the option, or 0; a repeated option is an error. Returns NaN after an error reply.
 */
function limitArgument(args: Args, at: number, before: number, max: number, unit: string, reply: ReplyWriter): number {
  const name = args.text(at).toUpperCase();
  if (before !== 0) return reply.reject(`ERR ${name} specified multiple times`, Number.NaN);
  const value = longArgument(args, at + 1, reply);
  if (Number.isNaN(value) || (value >= 1 && value <= max)) return value;
  return reply.reject(`ERR ${name} must be between 1 and ${max} ${unit}`, Number.NaN);
}

export function xcfgset(ctx: CommandContext, args: Args, reply: ReplyWriter): void {
  if (!typedWrite(ctx, 1, TYPE_STREAM, reply)) return;
  if (ctx.entry === 0) return reply.error(ERR.NO_SUCH_KEY);
  let duration = 0;
  let maxIds = 0;
  for (let i = 2; i < args.count; i += 2) {
    const more = i + 1 < args.count;
    if (more && args.equalsIgnoreCase(i, 'idmp-duration')) {
      duration = limitArgument(args, i, duration, MAX_IDMP_DURATION_S, 'seconds', reply);
      if (Number.isNaN(duration)) return;
    } else if (more && args.equalsIgnoreCase(i, 'idmp-maxsize')) {
      maxIds = limitArgument(args, i, maxIds, MAX_IDMP_IDS, 'entries', reply);
      if (Number.isNaN(maxIds)) return;
    } else {
      return reply.error(ERR.SYNTAX);
    }
  }
  if (duration + maxIds === 0) return reply.error('ERR At least one parameter must be specified');
  if (!setLimits(ctx, args, duration, maxIds)) return reply.error(ERR.OOM);
  reply.ok();
}

/**
 * Sets the idempotency limits of the stream in `ctx.entry`; a value of 0 leaves that limit unchanged. Changing a limit
 * discards all stored idempotent IDs. Returns false if memory is insufficient.
 */
function setLimits(ctx: CommandContext, args: Args, duration: number, maxIds: number): boolean {
  const streams = streamsOf(ctx);
  const { producers } = streams;
  const root = ctx.ks.structure(ctx.entry);
  const own = streams.producersOf(root);
  duration ||= idmpDuration(streams, own);
  maxIds ||= idmpMaxSize(streams, own);
  if (own !== 0 && duration === producers.duration(own) && maxIds === producers.maxIds(own)) return true;
  if (!ctx.reserve(producers.creationBytes())) return false;
  const next = producers.create(duration, maxIds);
  streams.setProducers(root, next);
  effectLimits(ctx, args, streams, root);
  ctx.countChanges();
  if (own === 0) return true;
  for (const which of [IDS_ADDED_F64, DUPLICATES_F64]) producers.addToTotal(next, which, producers.total(own, which));
  ctx.ks.values.drop(TYPE_STREAM, own, DETACHED_PRODUCERS);
  return true;
}
