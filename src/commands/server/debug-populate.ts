/** DEBUG POPULATE: creates many keys for tests. */

import { newPooledBuffer } from '../../../native-free-shm/available-memory.ts';
import type { CommandContext } from '../../engine/api/command-context.ts';
import { ERR, wrongFormError } from '../../engine/api/errors.ts';
import type { Args } from '../../resp/args.ts';
import { parseInteger } from '../../resp/numbers.ts';
import type { ReplyWriter } from '../../resp/reply-writer.ts';
import { NO_EXPIRY } from '../../storage/keyspace/entry.ts';

/** An upper bound for the per-key overhead in memory and in the journal, excluding the key and value bytes. */
const EXTRA_BYTES = 1024;
const MAX_SIZE_BYTES = 1 << 29;

/**
 * Runs DEBUG POPULATE count [prefix] [size]: sets `prefix:n` to `value:n`, filled with zeros to `size`. Existing keys
 * stay unchanged.
 */
export function debugPopulate(ctx: CommandContext, args: Args, reply: ReplyWriter): void {
  if (args.count < 3 || args.count > 5) return reply.error(wrongFormError(args, 'DEBUG'));
  const count = parseInteger(args.buf, args.starts[2], args.ends[2]);
  const size = args.count > 4 ? parseInteger(args.buf, args.starts[4], args.ends[4]) : 0;
  if (!(count >= 0) || !(size >= 0) || size > MAX_SIZE_BYTES) return reply.error(ERR.NOT_INTEGER);
  const prefix = args.count > 3 ? args.text(3) : 'key';
  for (let n = 0; n < count; n++) {
    const key = Buffer.from(`${prefix}:${n}`, 'latin1');
    const value = fillerOf(n, size);
    if (!addKey(ctx, ctx.shardOfKey(key, 0, key.length), key, value)) return reply.error(ERR.OOM);
  }
  reply.ok();
}

function fillerOf(n: number, size: number): Buffer {
  const text = Buffer.from(`value:${n}`, 'latin1');
  if (size === 0) return text;
  const value = newPooledBuffer(size).fill(0);
  text.copy(value);
  return value;
}

/**
 * Adds the key unless it exists. Returns false if memory or journal space is exhausted; keys added earlier are not
 * rolled back.
 */
function addKey(ctx: CommandContext, shard: number, key: Buffer, value: Buffer): boolean {
  const ks = ctx.spaceOf(shard);
  const { db } = ctx;
  const hash = ks.hasher.hash(key, 0, key.length);
  if (ks.find(db, hash, key, 0, key.length) !== 0) return true;
  const bytes = key.length + value.length + EXTRA_BYTES;
  if (!ks.reserve(bytes + (ks.slots?.growthBytes(1) ?? 0)) || !ctx.records.hasCapacity(shard, bytes, false))
    return false;
  ks.setString(db, hash, key, 0, key.length, value, 0, value.length, NO_EXPIRY, 0);
  const effect = ctx.effectIn(ks, db, 3);
  effect.argText('SET');
  effect.arg(key, 0, key.length);
  effect.arg(value, 0, value.length);
  ctx.countChanges();
  return true;
}
