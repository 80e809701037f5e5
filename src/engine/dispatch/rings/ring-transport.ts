/**
 * Exchanges messages between this worker and the other workers, through one ring per direction for each pair of workers
 * (native-free-shm/sync/ring.ts). If a ring is full, messages are queued here in order. `publish` makes the messages
 * visible to their receivers, once per quantum.
 */
import { MAX_THREAD } from '../../../../native-free-shm/sync/latch.ts';
import type { RingReader, RingWriter } from '../../../../native-free-shm/sync/ring.ts';

/** The maximum number of messages read from each worker per poll, so that sockets are not starved. */
const MESSAGES_PER_POLL = 256;

/** This worker's ends of the rings, by worker; null at its own index. The lists grow when workers start. */
export interface WorkerRings {
  readonly worker: number;
  readonly to: readonly (RingWriter | null)[];
  readonly from: readonly (RingReader | null)[];
  /** Wakes this worker itself. */
  wakeSelf(): void;
}

type MessageHandler = (kind: number, buf: Buffer, start: number, end: number) => void;

/**
 * One worker's endpoint. `send` may keep a reference to the message buffer, so the caller must not modify it
 * afterwards.
 */
export class RingTransport {
  /** This worker's number. */
  readonly worker: number;
  /** The worker whose message is being handled. */
  sender = 0;
  /** The ring memory of the last call of `reserve`. */
  reservedIn: Buffer = Buffer.alloc(0);
  private readonly rings: WorkerRings;
  /** The messages that are waiting for free space in a ring, by receiving worker. */
  private readonly queues: { kind: number; message: Buffer }[][];
  /** A flag for each worker: 1 if messages were written since the last `publish`. */
  private readonly unpublished: Uint8Array;
  private mustPollAgain = false;

  constructor(rings: WorkerRings) {
    this.worker = rings.worker;
    this.rings = rings;
    this.queues = Array.from({ length: MAX_THREAD }, () => []);
    this.unpublished = new Uint8Array(MAX_THREAD);
  }

  /** Returns true if `reserve` would succeed now for a message of up to `bytes` bytes. */
  hasSpace(worker: number, bytes: number): boolean {
    const writer = this.rings.to[worker] ?? null;
    if (writer === null || this.queues[worker].length > 0 || bytes > writer.maxWholeBytes) return false;
    return writer.usedBytes() <= writer.capacityBytes / 2;
  }

  /**
   * Appends a message of `bytes` bytes, which the caller then writes into `reservedIn` at the returned offset. Returns
   * -1 if the message does not fit now.
   */
  reserve(worker: number, kind: number, bytes: number): number {
    const writer = this.rings.to[worker] ?? null;
    if (writer === null || this.queues[worker].length > 0 || bytes > writer.maxWholeBytes) return -1;
    this.unpublished[worker] = 1;
    this.reservedIn = writer.buf;
    return writer.reserve(kind, bytes);
  }

  /** Appends a message, or queues it until the ring has space. */
  send(worker: number, kind: number, message: Buffer): void {
    this.unpublished[worker] = 1;
    const queue = this.queues[worker];
    if (queue.length > 0 || !this.rings.to[worker]!.tryWrite(kind, message, 0, message.length))
      queue.push({ kind, message });
  }

  /** Passes the messages from other workers to `handle`, and sends queued messages for which there is now space. */
  receive(handle: MessageHandler): void {
    for (let worker = 0; worker < this.rings.from.length; worker++) {
      this.sender = worker;
      this.rings.from[worker]?.drain(handle, MESSAGES_PER_POLL);
      this.sendQueued(worker);
    }
  }

  /** Returns true if there are messages that `receive` has not handled. */
  hasMore(): boolean {
    for (const reader of this.rings.from) if (reader?.pending()) return true;
    return false;
  }

  /** Returns true if `worker` has read all messages that were sent to it. */
  isDelivered(worker: number): boolean {
    return this.queues[worker].length === 0 && (this.rings.to[worker]?.usedBytes() ?? 0) === 0;
  }

  /** True if this worker has no unread incoming messages and no queued outgoing messages. */
  get isIdle(): boolean {
    return !this.hasMore() && this.queues.every((queue) => queue.length === 0);
  }

  private sendQueued(worker: number): void {
    const queue = this.queues[worker];
    let sent = 0;
    while (sent < queue.length) {
      const { kind, message } = queue[sent];
      if (!this.rings.to[worker]!.tryWrite(kind, message, 0, message.length)) break;
      sent++;
    }
    if (sent === 0) return;
    queue.splice(0, sent);
    this.unpublished[worker] = 1;
  }

  /** Makes this worker poll once more after the quantum. */
  pollAgain(): void {
    this.mustPollAgain = true;
  }

  /** Makes the messages visible and wakes their readers. */
  publish(): void {
    if (this.mustPollAgain) {
      this.mustPollAgain = false;
      this.rings.wakeSelf();
    }
    for (let worker = 0; worker < this.rings.to.length; worker++) {
      if (this.unpublished[worker] === 0) continue;
      this.unpublished[worker] = 0;
      this.rings.to[worker]!.publish();
    }
  }
}

// ---- the messages
//
// Messages between workers, sent as bytes through rings (native-free-shm/sync/ring.ts).
//
//   RUN       the commands of one shard in a sorted batch, for the shard's owner (run-sender.ts). See `RUN`
//   RESULT    their replies. See `RESULT`
//   SERVED    f64 session id | i32 ticket | u32 kind | i32 shard whose request was dropped, -1: none | u32 count,
//             bit 31: the command changed data | f64 ms that the command ran | f64 record end | i32 record shard |
//             u32 shards[count] | reply bytes
//
// SERVED unblocks a blocked client (rule "serve before release"). The sender has already taken the client's claim word.
//
// A RESULT or SERVED names the shards whose changes the replies reflect. The client receives them once the journals of
// those shards are as durable as their policies require (rule "durable before visible"). All numbers are little-endian.

export const MESSAGE = { run: 1, result: 2, served: 3 } as const;

/** The byte offsets in a RUN. */
export const RUN = {
  /** i32: the value of SHARD.offeredRun while the run can be claimed. */
  offer: 0,
  /** i32 each: the shard, the client's database, RESP_BITS | NO_TOUCH, the client's shared record, and the epoch. */
  shard: 4,
  db: 8,
  flags: 12,
  record: 16,
  epoch: 20,
  /** f64 each: the time of the batch in unix ms, and the client's remaining output capacity. */
  nowMs: 24,
  maxReplyBytes: 32,
  /** The commands, as RESP frames. */
  commands: 40,
} as const;
export const RESP_BITS = 3;
export const NO_TOUCH = 4;

/** The byte offsets in a RESULT. */
export const RESULT = {
  /** i32 each: the shard, the number of commands executed, and the total size of their replies or TRUNCATED. */
  shard: 0,
  count: 4,
  bytes: 8,
  /** i32: the private block of the shard's arena that contains the replies, or 0 if they follow the lengths. */
  block: 12,
  /** i32 and f64: the shard's entries in ReplyDependencies. */
  waits: 16,
  shown: 24,
  /** f64: see SortedRuns. */
  grownBytes: 32,
  /** i32 for each command: the length of its reply, with all bits inverted if the command has written records. */
  lengths: 40,
} as const;
export const TRUNCATED = -1;

/**
 * How a client was unblocked: `reply` if its command ran, `timeout` or `error` for the two modes of CLIENT UNBLOCK, and
 * `again` if its command must be run again.
 */
export const SERVED_KIND = { reply: 0, timeout: 1, error: 2, again: 3 } as const;

const SERVED_HEADER_BYTES = 44;
const WROTE = 1 << 31;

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
  /** See LateReply. They are valid only if there is a ledger. */
  recordShard: number;
  recordEnd: number;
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
  out.writeDoubleLE(served.recordEnd, 32);
  out.writeInt32LE(served.recordShard, 40);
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
    recordEnd: buf.readDoubleLE(start + 32),
    recordShard: buf.readInt32LE(start + 40),
    shards,
    reply: Buffer.from(buf.subarray(start + SERVED_HEADER_BYTES + count * 4, end)),
  };
}
