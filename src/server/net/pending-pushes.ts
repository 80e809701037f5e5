/**
 * The push messages for one connection that have not been passed to the outbox yet. They are stored in a private
 * buffer, or as a range of a buffer shared by several connections.
 */

import { newPooledBuffer } from '../../../native-free-shm/available-memory.ts';
import type { Session } from '../../engine/api/session/session.ts';
import type { ReplyDependencies } from '../../engine/dispatch/reply/reply-dependencies.ts';
import { PUSHES } from '../../engine/dispatch/reply/reply-ledger.ts';
import { ALL_SHARDS } from '../../engine/pubsub/event-log.ts';
import type { SharedPushes } from '../../engine/pubsub/push-listener.ts';
import { isAllocationFailure } from '../../env/thrown.ts';
import type { ReplyWriter } from '../../resp/reply-writer.ts';

/** Buffers a connection's pushes in order until `moveTo`. Call `copyShared` before the shared buffer is reused. */
export class PendingPushes {
  bytes = 0;
  /** If not null, the pushes are the `bytes` bytes at offset `sharedStart` of this shared buffer. */
  shared: SharedPushes | null = null;
  sharedStart = 0;
  private own: Buffer | null = null;
  /**
   * True once a push was lost to an allocation failure. `moveTo` then marks the output as truncated, which closes the
   * connection.
   */
  private hasGap = false;
  /** The shards whose changes the pushes reflect. */
  private readonly shards = new Set<number>();

  /** Adds from[start, end). See PushPeer.push for `shard`. */
  add(from: Buffer, start: number, end: number, shard: number): void {
    if (shard !== -1) this.shards.add(shard);
    this.copyShared();
    const { bytes } = this;
    const total = bytes + end - start;
    if (!this.hasGap && (this.own === null || this.own.length < total)) this.grow(Math.max(total, bytes * 2));
    if (!this.hasGap) from.copy(this.own!, bytes, start, end);
    this.bytes = total;
  }

  private grow(capacity: number): void {
    const { own } = this;
    try {
      this.own = newPooledBuffer(capacity);
      own?.copy(this.own, 0, 0, this.bytes);
    } catch (error) {
      if (!isAllocationFailure(error)) throw error;
      this.hasGap = true;
    }
  }

  addShared(pushes: SharedPushes, start: number, end: number): void {
    if (this.bytes === 0) {
      this.shared = pushes;
      this.sharedStart = start;
    } else if (this.shared !== pushes || this.sharedStart + this.bytes !== start) {
      this.add(pushes.buf, start, end, -1);
      return;
    }
    this.bytes += end - start;
  }

  /** Copies the pushes out of the shared buffer, which is about to be overwritten, into the private buffer. */
  copyShared(): void {
    const { shared, sharedStart, bytes } = this;
    if (shared === null) return;
    this.clear();
    this.add(shared.buf, sharedStart, sharedStart + bytes, -1);
  }

  /** Appends the pushes to the reply buffer, and marks their shards as touched by the current quantum. */
  moveTo(session: Session, reply: ReplyWriter, dependencies: ReplyDependencies): void {
    const { shared, sharedStart, own, bytes, shards } = this;
    if (bytes === 0) return;
    if (shards.size > 0) dependencies.ledger?.add(session, reply.pos, reply.pos + bytes, PUSHES, null, null);
    if (this.hasGap) reply.truncate(bytes);
    else if (shared !== null) reply.rawOrTruncate(shared.buf, sharedStart, sharedStart + bytes);
    else reply.rawOrTruncate(own!, 0, bytes);
    this.clear();
    if (shards.has(ALL_SHARDS)) for (let i = 0; i < dependencies.touched.length; i++) shards.add(i);
    for (const shard of shards) if (shard >= 0) dependencies.touch(shard);
    shards.clear();
  }

  /** Drops all pushes if any of them reflects a change in a shard for which `isLost` returns true. */
  dropIfOf(isLost: (shard: number) => boolean): void {
    if (!this.shards.has(ALL_SHARDS) && ![...this.shards].some(isLost)) return;
    this.shards.clear();
    this.clear();
  }

  clear(): void {
    this.shared = this.own = null;
    this.bytes = 0;
  }
}
