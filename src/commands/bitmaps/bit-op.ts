/** BITOP. */

import { newBuffer } from '../../../native-free-shm/available-memory.ts';
import type { CommandContext } from '../../engine/api/command-context.ts';
import { ERR } from '../../engine/api/errors.ts';
import { reserveRecord } from '../../engine/api/long-records.ts';
import { replacedType, signalOverwrite } from '../../engine/api/overwrites.ts';
import { reused } from '../../env/module-state.ts';
import type { Args } from '../../resp/args.ts';
import type { ReplyWriter } from '../../resp/reply-writer.ts';
import { NO_EXPIRY, TYPE_STRING } from '../../storage/keyspace/entry.ts';
import { STRING_EVENT } from '../../storage/keyspace/key-events.ts';
import {
  BIT_OPERATION,
  type BitOperation,
  ByteRanges,
  combineBits,
} from '../../storage/types/strings/bit-operations.ts';
import { effectBytes, isStringOrAbsent, removeKey, reserveFor, storeBytes } from '../strings/string-value.ts';

const ONE_SOURCE = 'ERR BITOP NOT must be called with a single source key.';
const FIRST_SOURCE = 3;
const NO_BYTES = Buffer.alloc(0);

const OPERATIONS = Object.entries(BIT_OPERATION) as readonly [name: string, operation: BitOperation][];
/** Scratch buffer for the result of BITOP. A longer result gets a newly allocated buffer. */
const buffer = Buffer.alloc(64 * 1024);
const sources = reused(new ByteRanges());

/**
 * Parses the operation name in argument 1 and validates the number of source keys. Returns null after an error reply.
 */
function operationArgument(args: Args, reply: ReplyWriter): BitOperation | null {
  const named = OPERATIONS.find(([name]) => args.equalsIgnoreCase(1, name));
  if (named === undefined) return reply.reject(ERR.SYNTAX, null);
  const [name, operation] = named;
  const count = args.count - FIRST_SOURCE;
  if (operation === BIT_OPERATION.not && count !== 1) return reply.reject(ONE_SOURCE, null);
  if (operation > BIT_OPERATION.not && operation !== BIT_OPERATION.one && count < 2)
    return reply.reject(`ERR BITOP ${name.toUpperCase()} must be called with at least two source keys.`, null);
  return operation;
}

/**
 * Loads the values of the source keys into `sources`; an absent key is an empty string. Returns false after a WRONGTYPE
 * reply.
 */
function readSources(ctx: CommandContext, args: Args, reply: ReplyWriter): boolean {
  sources.clear();
  for (let i = FIRST_SOURCE; i < args.count; i++) {
    const h = ctx.findRead(i);
    const ks = ctx.ks;
    if (!isStringOrAbsent(ks, h, reply)) return false;
    if (h === 0) {
      sources.add(NO_BYTES, 0, 0);
    } else {
      if (ks.isCompressed(h)) ctx.budget.hold(ks.valueBytes(h));
      ks.keptValue(h);
      sources.add(ks.vBuf, ks.vStart, ks.vEnd);
    }
  }
  return true;
}

/**
 * Returns true if the resulting value must be journaled instead of the command (rule "closed records"). This is the
 * case if a source key may be in another shard or excluded from the journal by a durability rule, or if Redis 7 does
 * not support the operation.
 */
function needsResultRecord(ctx: CommandContext, operation: BitOperation): boolean {
  return ctx.isCrossShard || ctx.rules?.hasNone === true || operation > BIT_OPERATION.not;
}

export function bitop(ctx: CommandContext, args: Args, reply: ReplyWriter): void {
  const operation = operationArgument(args, reply);
  if (operation === null || !readSources(ctx, args, reply)) return;
  const length = sources.longest();
  const h = ctx.findWrite(2);
  if (length > 0 && !reserveFor(ctx, length, reply)) return;
  if (length > 0) {
    const result = length <= buffer.length ? buffer : newBuffer(length);
    const recordsResult = needsResultRecord(ctx, operation);
    if (recordsResult && !reserveRecord(ctx, ctx.ks, 1, length, reply)) return;
    combineBits(operation, sources, result, length);
    signalOverwrite(ctx, 2, replacedType(ctx.ks, h), TYPE_STRING);
    storeBytes(ctx, 2, result, length, NO_EXPIRY, h, true);
    ctx.signalModified(2, STRING_EVENT.set);
    if (recordsResult) effectBytes(ctx, 2, result, length, NO_EXPIRY, operation <= BIT_OPERATION.not);
  } else if (h !== 0) {
    removeKey(ctx, 2, h);
  }
  reply.integer(length);
}
