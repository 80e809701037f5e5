/**
 * Helpers for the hash commands: opening, creating and storing a hash, replying with its values, and reserving memory.
 */

import type { CommandContext } from '../../engine/api/command-context.ts';
import { ERR } from '../../engine/api/errors.ts';
import { removeExpiredFields } from '../../engine/api/records/expired-keys.ts';
import { typedRead, typedWrite } from '../../engine/api/typed-entry.ts';
import type { Args } from '../../resp/args.ts';
import type { ReplyWriter } from '../../resp/reply-writer.ts';
import { NO_EXPIRY, TYPE_HASH } from '../../storage/keyspace/entry.ts';
import { GENERIC_EVENT } from '../../storage/keyspace/key-events.ts';
import { MAX_FIELD_BYTES } from '../../storage/types/hashes/hash-fields.ts';
import type { Hashes } from '../../storage/types/hashes/hash-value.ts';
import { THRESHOLDS } from '../../thresholds.ts';

const LIST = 0;
const FIELD_TOO_LONG = `ERR field is too long: ${MAX_FIELD_BYTES} bytes at most`;
/** The default memory reservation of every write command covers up to this many new pairs and bytes. */
const FREE_PAIRS = 64;
const FREE_BYTES = 64 * 1024;

/**
 * Looks up key argument 1 for reading, deletes its expired fields and opens the hash. Afterwards `ctx.entry` is 0 if
 * the key does not exist. Returns false after a WRONGTYPE reply.
 */
export function readHash(ctx: CommandContext, reply: ReplyWriter): boolean {
  if (!typedRead(ctx, 1, TYPE_HASH, reply)) return false;
  if (ctx.entry !== 0 && openHash(ctx).hasLapsed()) deleteExpiredFields(ctx);
  return true;
}

/** Like `readHash`, but looks the key up for writing. */
export function writeHash(ctx: CommandContext, reply: ReplyWriter): boolean {
  if (!typedWrite(ctx, 1, TYPE_HASH, reply)) return false;
  if (ctx.entry !== 0 && openHash(ctx).hasLapsed()) deleteExpiredFields(ctx);
  return true;
}

/**
 * Deletes the expired fields of the open hash, and the key if no field remains. Does nothing in a read view (CLIENT
 * SNAPSHOT).
 */
function deleteExpiredFields(ctx: CommandContext): void {
  if (ctx.readView !== null) return;
  const { ks } = ctx;
  const fields = ks.values.hashes.allFields();
  if (removeExpiredFields(ctx, ks, ctx.db, ctx.entry, THRESHOLDS.expiredFieldsPerCommand) === fields) ctx.entry = 0;
  else openHash(ctx);
}

/** Opens the hash of `ctx.entry`. */
export function openHash(ctx: CommandContext): Hashes {
  const { ks, entry } = ctx;
  const { hashes } = ks.values;
  hashes.open(ks.structure(entry), ks.encodingOf(entry), ctx.expiryMs);
  return hashes;
}

/** Creates key argument 1, which must not exist, with the open hash as its value, and sets `ctx.entry`. */
export function createHash(ctx: CommandContext, args: Args): void {
  const { ks } = ctx;
  const { root, encoding } = ks.values.hashes;
  const { buf, starts, ends } = args;
  const hash = ctx.hashOf(1);
  ctx.entry = ks.createStructure(ctx.db, hash, buf, starts[1], ends[1], TYPE_HASH, root, encoding, NO_EXPIRY, 0);
}

/**
 * Writes the open hash's root and encoding back to `ctx.entry`, and deletes the key if the hash is empty. If the change
 * may have emptied the hash, signal the change first, so that its keyspace event precedes `del`.
 */
export function storeHash(ctx: CommandContext): void {
  const { ks, entry, db } = ctx;
  const { hashes } = ks.values;
  ks.fieldExpiries.settle(db, entry);
  ks.setStructure(db, entry, hashes.root, hashes.encoding);
  if (hashes.allFields() !== 0) return;
  ks.remove(db, entry);
  ctx.entry = 0;
  ctx.signalModified(1, GENERIC_EVENT.del, 0);
}

/** Replies with the value at a position of the open hash. Long values are copied after the latch is released. */
export function replyValueAt(ctx: CommandContext, hashes: Hashes, position: number, reply: ReplyWriter): void {
  hashes.loadValue(position);
  const { vBuf, vStart, vEnd } = hashes;
  if (vEnd - vStart <= THRESHOLDS.latchedCopyBytes || hashes.block === 0)
    reply.bulkView(hashes.vView, vBuf, vStart, vEnd);
  else ctx.large.replyBlock(ctx.ks.arena, hashes.block, vBuf, vStart, vEnd, reply);
}

/**
 * Reserves memory for adding `pairs` field-value pairs. The fields are at arguments `first`, `first + step`, and so on.
 * If `ctx.entry` is not 0, the hash must be open. Returns false after an error reply, if memory is insufficient or a
 * field is too long.
 */
export function reserveForPairs(
  ctx: CommandContext,
  args: Args,
  first: number,
  step: number,
  pairs: number,
  reply: ReplyWriter,
): boolean {
  const { hashes } = ctx.ks.values;
  const bytes = args.ends[args.count - 1] - args.starts[first];
  if (bytes > MAX_FIELD_BYTES) {
    for (let i = first; i < args.count; i += step) {
      if (args.length(i) <= MAX_FIELD_BYTES) continue;
      return reply.reject(FIELD_TOO_LONG, false);
    }
  }
  const isNew = ctx.entry === 0;
  const list = isNew || hashes.encoding !== LIST ? 0 : hashes.list.bytes(hashes.root);
  if (pairs <= FREE_PAIRS && bytes <= FREE_BYTES && list <= FREE_BYTES / 4) return true;
  const own = bytes - ctx.large.privateBytes;
  if (ctx.reserve(isNew ? hashes.newBytes(pairs, own) : hashes.growthBytes(pairs, own))) return true;
  return reply.reject(ERR.OOM, false);
}
