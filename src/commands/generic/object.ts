/** OBJECT. */

import type { CommandContext } from '../../engine/api/command-context.ts';
import type { Args } from '../../resp/args.ts';
import { parseInt64 } from '../../resp/numbers.ts';
import type { ReplyWriter } from '../../resp/reply-writer.ts';
import { TYPE_STRING } from '../../storage/keyspace/entry.ts';
import { USAGE } from '../../storage/keyspace/key-usage.ts';
import type { Keyspace } from '../../storage/keyspace/keyspace.ts';
import { newEra } from '../../storage/shard/shard-versions.ts';

/** The longest decimal text of a 64-bit integer. */
const MAX_INTEGER_TEXT_BYTES = 20;
/** Redis allocates strings up to this length together with their header: encoding embstr. */
const MAX_EMBSTR_BYTES = 44;

const SWITCHING =
  ' Please note that when switching between policies at runtime LRU and LFU data will take some time to adjust.';
const NO_FREQUENCY = `ERR An LFU maxmemory policy is not selected, access frequency not tracked.${SWITCHING}`;
const NO_IDLE_TIME = `ERR An LFU maxmemory policy is selected, idle time not tracked.${SWITCHING}`;

/** Returns Redis's name for the encoding of a value. */
export function encodingName(ks: Keyspace, h: number): string {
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

/** Runs OBJECT VERSION key. A missing key has a version, too: it may have existed in between. */
export function objectVersion(ctx: CommandContext, args: Args, reply: ReplyWriter): void {
  const shard = ctx.shardOfArg[2];
  const hash = ctx.hashOf(2);
  // Old versions are not kept, so the reply is one that equals no other.
  if (ctx.readView?.hasChanged(ctx, shard, ctx.db, hash, args.bytes(2)))
    return reply.bulkText(newEra(ctx.random32).toString(36));
  const versions = ctx.versions!;
  versions.switchOn();
  const h = ctx.findPeek(2);
  // Keys and fields count as gone from their expiry time on, before they are removed.
  const parts = ctx.ks.unexpiredParts(h, ctx.expiryMs);
  // Only a holder of the latch may begin an era, or count a field as expired.
  if (!versions.shards[shard].hasEra || ctx.ks.fieldExpiries.firstExpiry(ctx.db) <= ctx.nowMs)
    ctx.ks.arena.mustBeWritable();
  reply.bulkText(`${versions.shards[shard].versionOf(hash, ctx.random32)}-${parts}`);
}

export const OBJECT_HELP = [
  'ENCODING <key>',
  '    The internal encoding of the value.',
  'FREQ <key>',
  '    How often the key is used, on a logarithmic scale. Needs an LFU maxmemory policy.',
  'IDLETIME <key>',
  '    Seconds since the key was last used.',
  'REFCOUNT <key>',
  '    The number of references to the value.',
  'VERSION <key>',
  '    A text that changes whenever the key does.',
];
