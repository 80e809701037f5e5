/**
 * Digests of single keys and of the whole data set: the same 20 bytes as in Redis. Tests use them to compare the data
 * of two servers.
 */
import type { Handle } from '../../../native-free-shm/memory/handle.ts';
import type { CommandContext } from '../../engine/api/command-context.ts';
import { wrongFormError } from '../../engine/api/errors.ts';
import type { Args } from '../../resp/args.ts';
import type { ReplyWriter } from '../../resp/reply-writer.ts';
import { dataTypeOf } from '../../storage/keyspace/data-type-table.ts';
import { NO_EXPIRY, TYPE_STRING } from '../../storage/keyspace/entry.ts';
import type { Keyspace } from '../../storage/keyspace/keyspace.ts';
import { DIGEST_BYTES, mixInto, xorInto } from '../../storage/keyspace/value-digest.ts';
import { forEachEntry } from '../generic/keys-scan.ts';

const HAS_EXPIRY_MARK = Buffer.from('!!expire!!', 'latin1');

function bigEndian(n: number): Buffer {
  const bytes = Buffer.alloc(4);
  bytes.writeUInt32BE(n);
  return bytes;
}

/**
 * Mixes the type and value of entry `h` into the digest, and whether the key has an expiry, but not the expiry time.
 */
function addValue(digest: Buffer, ks: Keyspace, h: Handle): void {
  const type = ks.typeOf(h);
  mixInto(digest, bigEndian(type));
  if (type === TYPE_STRING) {
    ks.value(h);
    mixInto(digest, ks.vBuf.subarray(ks.vStart, ks.vEnd));
  } else dataTypeOf(type).digest(digest, ks, h);
  if (ks.expiryOf(h) !== NO_EXPIRY) xorInto(digest, HAS_EXPIRY_MARK);
}

/** Runs DEBUG DIGEST over all databases of all held shards. */
export function debugDigest(ctx: CommandContext, args: Args, reply: ReplyWriter): void {
  if (args.count !== 2) return reply.error(wrongFormError(args, 'DEBUG'));
  const total = Buffer.alloc(DIGEST_BYTES);
  const databases = ctx.spaceOf(ctx.commandShards.ids[0]).databases;
  for (let db = 0; db < databases; db++) {
    let keys = 0;
    for (const shard of ctx.commandShards) keys += ctx.spaceOf(shard).count(db);
    if (keys === 0) continue;
    mixInto(total, bigEndian(db));
    forEachEntry(ctx.spaces, db, (ks, h) => {
      const digest = Buffer.alloc(DIGEST_BYTES);
      ks.key(h);
      mixInto(digest, ks.kBuf.subarray(ks.kStart, ks.kEnd));
      addValue(digest, ks, h);
      xorInto(total, digest);
    });
  }
  reply.simple(total.toString('hex'));
}

/**
 * Runs DEBUG DIGEST-VALUE. The digest of a missing key is all zeros. An expired key that has not been deleted yet is
 * digested normally.
 */
export function debugDigestValue(ctx: CommandContext, args: Args, reply: ReplyWriter): void {
  reply.array(args.count - 2);
  for (let i = 2; i < args.count; i++) {
    const digest = Buffer.alloc(DIGEST_BYTES);
    const ks = ctx.space(i);
    const h = ks.find(ctx.db, ctx.hashOf(i), args.buf, args.starts[i], args.ends[i]);
    if (h !== 0) addValue(digest, ks, h);
    reply.simple(digest.toString('hex'));
  }
}
