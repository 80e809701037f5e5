/**
 * Reserves memory for records that are much longer than their command, such as the result of BITOP. The executor
 * reserves only enough for the command's arguments (rule "nothing fails under a latch").
 */

import { canAllocateBuffers } from '../../../native-free-shm/available-memory.ts';
import type { ReplyWriter } from '../../resp/reply-writer.ts';
import type { Keyspace } from '../../storage/keyspace/keyspace.ts';
import { THRESHOLDS } from '../../thresholds.ts';
import type { CommandContext } from './command-context.ts';
import { ERR } from './errors.ts';
import type { Records } from './records/records.ts';

/** An upper bound on the per-element overhead in a record: the element's length and score. */
const ELEMENT_BYTES = 16;
/**
 * The peak memory of a doubling buffer relative to its contents: it can end up twice as large, and the previous buffers
 * are not freed immediately.
 */
const GROWTH_FACTOR = 4;
/** The longest value of a single record, which must stay below the 2 GiB that a server can parse. */
const MAX_RECORD_BYTES = 2e9;
const RECORD_TOO_LONG = 'ERR the result is too large to be replicated (2 GB at most)';

/**
 * Reserves memory for a record in shard `ks` with `count` elements that total `bytes` bytes. Call it as the last step
 * before the first change. On failure, writes an error reply and returns false.
 */
export function reserveRecord(
  ctx: CommandContext,
  ks: Keyspace,
  count: number,
  bytes: number,
  reply: ReplyWriter,
): boolean {
  return reserve(ctx, ctx.records, ks, bytes + count * ELEMENT_BYTES, 0, reply);
}

/**
 * Like `reserveRecord`, for an `effectValue` record of a non-string value. Also accounts for the buffers in which the
 * DUMP payload is built; `isDeterministic` has the same meaning as in `effectValue`.
 */
export function reservePayloadRecord(
  ctx: CommandContext,
  ks: Keyspace,
  count: number,
  bytes: number,
  reply: ReplyWriter,
  isDeterministic = false,
): boolean {
  const records = isDeterministic ? ctx.records.journals : ctx.records;
  const payloadBytes = bytes + count * ELEMENT_BYTES;
  if (payloadBytes <= MAX_RECORD_BYTES || !(records.isStreaming && records.stream!.wants()))
    return reserve(ctx, records, ks, payloadBytes, 1, reply);
  return reply.reject(RECORD_TOO_LONG, false);
}

function reserve(
  ctx: CommandContext,
  records: Records,
  ks: Keyspace,
  bytes: number,
  ownCopies: number,
  reply: ReplyWriter,
): boolean {
  const { args } = ctx;
  if (bytes < THRESHOLDS.longRecordBytes || !records.isWanted(ks.shard)) return true;
  // `records.stream` and the durability filter each make their own copy of a record.
  const copies = ownCopies + Number(records.isStreaming) + Number(ctx.rules?.hasNone === true);
  const allBytes = bytes + args.ends[args.count - 1] - args.starts[0] + THRESHOLDS.longRecordBytes;
  if (!canAllocateBuffers(copies * GROWTH_FACTOR * bytes)) reply.error(ERR.NO_BUFFER);
  else if (records.hasCapacity(ks.shard, allBytes, ctx.isCompound)) return true;
  else reply.error(records.isFull(ks.shard) ? ERR.JOURNAL_FULL : ERR.OOM);
  return false;
}
