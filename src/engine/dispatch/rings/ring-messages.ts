/**
 * Messages between workers, sent as bytes through rings (native-free-shm/sync/ring.ts).
 *
 *   FORWARD   u32 request | u32 command id | u32 db | u32 flags (bits 0..1 RESP version, bit 2 no-touch, bit 3 tracked reads)
 *             u32 argc | i32 client record | u32 lengths[argc] | bytes
 *   RETURNED  the same as FORWARD. The command has not run, and the client's worker is responsible for it again
 *   REPLY     u32 request | u32 count, bit 31: the command changed data | count × (u32 shard | f64 position) | reply bytes for the client
 *   SERVED    f64 session id | i32 ticket | u32 kind | i32 shard whose request was dropped, -1: none | u32 count, bit 31 as above
 *             f64 ms that the command ran | u32 shards[count] | reply bytes
 *
 * SERVED unblocks a blocked client (rule "serve before release"). The sender has already taken the client's claim word.
 *
 * A REPLY or SERVED lists the shards whose changes the reply reflects. The client receives the reply once the journals
 * of those shards are as durable as their policies require (rule "durable before visible"). A REPLY also gives the
 * journal position up to which each shard must be durable (BatchEffects.shown).
 *
 * `request` identifies the waiting connection on the worker that sent the FORWARD. The REPLY echoes it.
 */
import { Args } from '../../../resp/args.ts';

export const MESSAGE = { forward: 1, reply: 2, served: 3, returned: 4 } as const;
/**
 * How a client was unblocked: `reply` if its command ran, `timeout` or `error` for the two modes of CLIENT UNBLOCK, and
 * `again` if its command must be run again.
 */
export const SERVED_KIND = { reply: 0, timeout: 1, error: 2, again: 3 } as const;

const FORWARD_HEADER_BYTES = 24;
const REPLY_HEADER_BYTES = 8;
const REPLY_SHARD_BYTES = 12;
const SERVED_HEADER_BYTES = 32;
const NO_TOUCH = 4;
const TRACKS = 8;
const WROTE = 1 << 31;

/** Returns the number of shards in the REPLY at `start`. */
export function replyShards(buf: Buffer, start: number): number {
  return (buf.readUInt32LE(start + 4) & ~WROTE) >>> 0;
}

/** Returns the i-th shard of the REPLY at `start`. */
export function replyShard(buf: Buffer, start: number, i: number): number {
  return buf.readUInt32LE(start + REPLY_HEADER_BYTES + i * REPLY_SHARD_BYTES);
}

/** Returns the journal position of the i-th shard up to which the reply reflects changes. */
export function replyPosition(buf: Buffer, start: number, i: number): number {
  return buf.readDoubleLE(start + REPLY_HEADER_BYTES + i * REPLY_SHARD_BYTES + 4);
}

/** Returns the offset where the reply bytes start. */
export function replyBytesStart(buf: Buffer, start: number): number {
  return start + REPLY_HEADER_BYTES + replyShards(buf, start) * REPLY_SHARD_BYTES;
}

/** Returns true if the command changed data. */
export function replyWrote(buf: Buffer, start: number): boolean {
  return (buf.readUInt32LE(start + 4) & WROTE) !== 0;
}

/** Returns the length of a REPLY, in bytes. */
export function replyMessageBytes(shardCount: number, replyBytes: number): number {
  return REPLY_HEADER_BYTES + shardCount * REPLY_SHARD_BYTES + replyBytes;
}

/** Returns the length of a FORWARD, in bytes. */
export function forwardMessageBytes(args: Args): number {
  let bytes = FORWARD_HEADER_BYTES + args.count * 4;
  for (let i = 0; i < args.count; i++) bytes += args.ends[i] - args.starts[i];
  return bytes;
}

export interface Forward {
  request: number;
  rowId: number;
  db: number;
  resp: 2 | 3;
  noTouch: boolean;
  /** True if the keys that the command reads must be tracked for client-side caching. */
  tracks: boolean;
  /** Shared record of the client (src/engine/stats/client-records.ts). */
  record: number;
  args: Args;
}

/** Returns a FORWARD in a new buffer, with a copy of the arguments. `rowId` is the id of the command. */
export function encodeForward(
  request: number,
  rowId: number,
  client: Pick<Forward, 'db' | 'resp' | 'noTouch' | 'record'>,
  tracks: boolean,
  args: Args,
): Buffer {
  const argc = args.count;
  const out = Buffer.allocUnsafe(forwardMessageBytes(args));
  out.writeUInt32LE(request, 0);
  out.writeUInt32LE(rowId, 4);
  out.writeUInt32LE(client.db, 8);
  out.writeUInt32LE(client.resp | (client.noTouch ? NO_TOUCH : 0) | (tracks ? TRACKS : 0), 12);
  out.writeUInt32LE(argc, 16);
  out.writeInt32LE(client.record, 20);
  let at = FORWARD_HEADER_BYTES + argc * 4;
  for (let i = 0; i < argc; i++) {
    out.writeUInt32LE(args.ends[i] - args.starts[i], FORWARD_HEADER_BYTES + i * 4);
    at += args.buf.copy(out, at, args.starts[i], args.ends[i]);
  }
  return out;
}

/** Decodes a FORWARD. It copies the arguments, because the ring reuses its memory immediately. */
export function decodeForward(buf: Buffer, start: number, end: number): Forward {
  const own = Buffer.from(buf.subarray(start, end));
  const argc = own.readUInt32LE(16);
  const args = new Args(argc);
  args.buf = own;
  args.count = argc;
  let at = FORWARD_HEADER_BYTES + argc * 4;
  for (let i = 0; i < argc; i++) {
    args.starts[i] = at;
    at += own.readUInt32LE(FORWARD_HEADER_BYTES + i * 4);
    args.ends[i] = at;
  }
  args.frameStart = -1;
  const flags = own.readUInt32LE(12);
  return {
    request: own.readUInt32LE(0),
    rowId: own.readUInt32LE(4),
    db: own.readUInt32LE(8),
    resp: (flags & 3) === 3 ? 3 : 2,
    noTouch: (flags & NO_TOUCH) !== 0,
    tracks: (flags & TRACKS) !== 0,
    record: own.readInt32LE(20),
    args,
  };
}

/**
 * Encodes a REPLY with the bytes reply[start, end), which show changes in the first `shardCount` of `shards`.
 * `positions` is indexed by shard.
 */
export function encodeReply(
  request: number,
  shards: Int32Array,
  shardCount: number,
  positions: Float64Array,
  wrote: boolean,
  reply: Buffer,
  start: number,
  end: number,
): Buffer {
  const out = Buffer.allocUnsafe(replyMessageBytes(shardCount, end - start));
  out.writeUInt32LE(request, 0);
  out.writeUInt32LE((wrote ? shardCount | WROTE : shardCount) >>> 0, 4);
  for (let i = 0; i < shardCount; i++) {
    const at = REPLY_HEADER_BYTES + i * REPLY_SHARD_BYTES;
    out.writeUInt32LE(shards[i], at);
    out.writeDoubleLE(positions[shards[i]], at + 4);
  }
  reply.copy(out, REPLY_HEADER_BYTES + shardCount * REPLY_SHARD_BYTES, start, end);
  return out;
}

/** A SERVED message. */
export interface Served {
  /** The client's worker; not part of the message. */
  worker: number;
  sessionId: number;
  ticket: number;
  /** A SERVED_KIND. */
  kind: number;
  /** The shard from whose waiter queues the sender has already removed the client's request completely, or -1. */
  droppedShard: number;
  wrote: boolean;
  /** Running time of the command. */
  ranMs: number;
  shards: readonly number[];
  reply: Buffer;
}

/** Returns a SERVED in a new buffer, with a copy of the reply. */
export function encodeServed(served: Served): Buffer {
  const { shards, reply } = served;
  const out = Buffer.allocUnsafe(SERVED_HEADER_BYTES + shards.length * 4 + reply.length);
  out.writeDoubleLE(served.sessionId, 0);
  out.writeInt32LE(served.ticket, 8);
  out.writeUInt32LE(served.kind, 12);
  out.writeInt32LE(served.droppedShard, 16);
  out.writeUInt32LE((served.wrote ? shards.length | WROTE : shards.length) >>> 0, 20);
  out.writeDoubleLE(served.ranMs, 24);
  for (let i = 0; i < shards.length; i++) out.writeUInt32LE(shards[i], SERVED_HEADER_BYTES + i * 4);
  reply.copy(out, SERVED_HEADER_BYTES + shards.length * 4);
  return out;
}

/** Decodes a SERVED. It copies the reply, because the ring reuses its memory immediately. */
export function decodeServed(worker: number, buf: Buffer, start: number, end: number): Served {
  const counted = buf.readUInt32LE(start + 20);
  const count = (counted & ~WROTE) >>> 0;
  const shards = Array.from({ length: count }, (_, i) => buf.readUInt32LE(start + SERVED_HEADER_BYTES + i * 4));
  return {
    worker,
    sessionId: buf.readDoubleLE(start),
    ticket: buf.readInt32LE(start + 8),
    kind: buf.readUInt32LE(start + 12),
    droppedShard: buf.readInt32LE(start + 16),
    wrote: (counted & WROTE) !== 0,
    ranMs: buf.readDoubleLE(start + 24),
    shards,
    reply: Buffer.from(buf.subarray(start + SERVED_HEADER_BYTES + count * 4, end)),
  };
}
