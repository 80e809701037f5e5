/** OBJECT. */

import type { Handle } from '../../../native-free-shm/memory/handle.ts';
import type { CommandContext } from '../../engine/api/command-context.ts';
import type { Args } from '../../resp/args.ts';
import { parseInt64 } from '../../resp/numbers.ts';
import type { ReplyWriter } from '../../resp/reply-writer.ts';
import { TYPE_STRING } from '../../storage/keyspace/entry.ts';
import { USAGE } from '../../storage/keyspace/key-usage.ts';
import type { Keyspace } from '../../storage/keyspace/keyspace.ts';
import { newEra } from '../../storage/shard/shard-versions.ts';

/** The maximum length of a 64-bit integer in decimal notation. */
const MAX_INTEGER_TEXT_BYTES = 20;
/** Redis reports the encoding `embstr` for strings up to this length, which it allocates together with their header. */
const MAX_EMBSTR_BYTES = 44;

const SWITCHING =
  ' Please note that when switching between policies at runtime LRU and LFU data will take some time to adjust.';
const NO_FREQUENCY = `ERR An LFU maxmemory policy is not selected, access frequency not tracked.${SWITCHING}`;
const NO_IDLE_TIME = `ERR An LFU maxmemory policy is selected, idle time not tracked.${SWITCHING}`;

/** Returns Redis's name for the encoding of a value. */
export function encodingName(ks: Keyspace, h: Handle): string {
  const type = ks.typeOf(h);
  if (type !== TYPE_STRING) return ks.values.kind(type).encodingName(ks.encodingOf(h));
  if (ks.isRaw(h)) return 'raw';
  const bytes = ks.valueBytes(h);
  if (bytes <= MAX_INTEGER_TEXT_BYTES) {
    ks.value(h);
    if (parseInt64(ks.vBuf, ks.vStart, ks.vEnd) !== null) return 'int';
  }
  return bytes <= MAX_EMBSTR_BYTES ? 'embstr' : 'raw';
}

export function objectEncoding(ctx: CommandContext, _args: Args, reply: ReplyWriter): void {
  const h = ctx.findPeek(2);
  if (h === 0) reply.null();
  else reply.bulkText(encodingName(ctx.ks, h));
}

export function objectIdletime(ctx: CommandContext, _args: Args, reply: ReplyWriter): void {
  const h = ctx.findPeek(2);
  if (h === 0) reply.null();
  else if (ctx.ks.usage.mode === USAGE.frequency) reply.error(NO_IDLE_TIME);
  else reply.integer(ctx.ks.idleSeconds(h));
}

export function objectFreq(ctx: CommandContext, _args: Args, reply: ReplyWriter): void {
  const h = ctx.findPeek(2);
  if (h === 0) reply.null();
  else if (ctx.ks.usage.mode === USAGE.frequency) reply.integer(ctx.ks.frequency(h));
  else reply.error(NO_FREQUENCY);
}

export function objectRefcount(ctx: CommandContext, _args: Args, reply: ReplyWriter): void {
  const h = ctx.findPeek(2);
  if (h === 0) reply.null();
  else reply.integer(1);
}

/**
 * Runs OBJECT VERSION key. A missing key also has a version, because it may have been created and deleted between two
 * calls.
 */
export function objectVersion(ctx: CommandContext, args: Args, reply: ReplyWriter): void {
  const shard = ctx.shardOfArg[2];
  const hash = ctx.hashOf(2);
  // The key has changed since the connection's snapshot, and old versions are not stored. Reply with a random token
  // that matches no other version.
  if (ctx.readView?.hasChanged(ctx, shard, ctx.db, hash, args.bytes(2)))
    return reply.bulkText(newEra(ctx.random32).toString(36));
  const versions = ctx.versions!;
  versions.switchOn();
  const h = ctx.findPeek(2);
  // Include the number of unexpired parts, so that the version changes as soon as the key or a field expires, even
  // before it is deleted.
  const parts = ctx.ks.unexpiredParts(h, ctx.expiryMs);
  // Starting a version era and accounting for expired fields both modify the shard, so they require the exclusive
  // latch.
  if (!versions.shards[shard].hasEra || ctx.ks.fieldExpiries.firstExpiry(ctx.db) <= ctx.nowMs)
    ctx.ks.arena.mustBeWritable();
  reply.bulkText(`${versions.shards[shard].versionOf(hash, ctx.random32)}-${parts}`);
}

export const OBJECT_HELP = [
  'ENCODING <key>',
  '    Return the internal encoding of the value.',
  'FREQ <key>',
  '    Return the logarithmic access frequency of the key. Requires an LFU maxmemory policy.',
  'IDLETIME <key>',
  '    Return the seconds since the key was last accessed.',
  'REFCOUNT <key>',
  '    Return the number of references to the value.',
  'VERSION <key>',
  '    Return a version token that changes whenever the key changes.',
];
