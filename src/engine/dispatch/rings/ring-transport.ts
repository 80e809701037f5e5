/**
 * Exchanges messages between this worker and the other workers, through one ring per direction for each pair of workers
 * (native-free-shm/sync/ring.ts). If a ring is full, messages are queued here in order. `publish` makes the messages
 * visible to their receivers, once per batch.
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

  /** Makes this worker poll once more after the batch. */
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
