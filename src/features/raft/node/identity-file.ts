/** Updates the identity file of a running node. */
import { type NodeIdentity, writeIdentity } from '../store/node-identity.ts';
import { lacksSpace } from '../store/store-disk.ts';
import type { RaftThread } from './raft-thread.ts';

const RETRY_MS = 1000;

/**
 * Writes the identity file synchronously on the Raft thread. After a failure, rejects further changes for one second.
 */
export class IdentityFile {
  /** The content of the file on stable storage. */
  stored: NodeIdentity;
  private readonly thread: RaftThread;
  private retryAtMs = -Infinity;
  private lastError = '';

  constructor(thread: RaftThread) {
    this.thread = thread;
    this.stored = thread.data.identity;
  }

  /**
   * Updates fields of the identity. Returns true if the change is on stable storage. Otherwise the error is logged, and
   * the caller must retry later.
   */
  change(fields: Partial<NodeIdentity>): boolean {
    const { thread } = this;
    if (thread.nowMs() < this.retryAtMs || thread.directoryLoss !== null) return false;
    const identity = { ...this.stored, ...fields };
    try {
      writeIdentity(thread.host.files, thread.data.directory, identity);
    } catch (error) {
      const { message } = error as Error;
      if (lacksSpace(error as Error)) thread.space.release(0, () => {});
      if (message !== this.lastError) thread.warn(`The identity of this node cannot be updated yet: ${message}`);
      this.lastError = message;
      this.retryAtMs = thread.nowMs() + RETRY_MS;
      return false;
    }
    this.stored = identity;
    this.lastError = '';
    return true;
  }
}
