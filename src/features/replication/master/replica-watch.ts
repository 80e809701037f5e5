/** The acceptor's periodic checks that concern all replicas of the server. */

import type { SettingsStore } from '../../../config/settings-store.ts';
import type { Host } from '../../../env/host.ts';
import { underAllLatchesSoon } from '../../../server/threads/all-latches.ts';
import { newHistoryId } from '../../../storage/backlog/history-id.ts';
import type { StreamLog } from '../../../storage/backlog/stream-log.ts';
import type { ShardAccess } from '../../../storage/shard/shard-access.ts';
import { NOTIFY, PROCESS, STATE } from '../../../storage/shard/shared-memory.ts';
import { missingReplicas } from './good-replicas.ts';

/** Enforces min-replicas-to-write and repl-backlog-ttl. */
export class ReplicaWatch {
  private readonly host: Host;
  private readonly settings: SettingsStore;
  private readonly access: ShardAccess;
  private readonly stream: StreamLog;
  /** The last time at which the stream was needed, in monotonic ms, or 0 before the first tick. */
  private lastReplicaMs = 0;

  constructor(host: Host, settings: SettingsStore, access: ShardAccess, stream: StreamLog) {
    this.host = host;
    this.settings = settings;
    this.access = access;
    this.stream = stream;
  }

  /**
   * Counts the good replicas, and closes a stream that has been unused for repl-backlog-ttl. It is called every second.
   */
  async tick(nowMs: number): Promise<void> {
    await this.countGoodReplicas(nowMs);
    const { stream } = this;
    // A replica always keeps its backlog, because it may be promoted to master.
    const isNeeded = !stream.isOpen || stream.follows || stream.marks.feedBytes > 0 || stream.replicas.all().length > 0;
    if (isNeeded || this.lastReplicaMs === 0) this.lastReplicaMs = nowMs;
    const keptMs = this.settings.number('repl-backlog-ttl') * 1000;
    if (stream.isOpen && keptMs > 0 && nowMs - this.lastReplicaMs > keptMs) await this.closeStream();
  }

  /** Sets or clears STATE.fewReplicas, as min-replicas-to-write demands. */
  async countGoodReplicas(nowMs: number): Promise<void> {
    const { settings, access, stream } = this;
    const areFew = (): boolean => missingReplicas(settings, stream.replicas, nowMs) > 0;
    if (areFew() === ((access.stateBits() & STATE.fewReplicas) !== 0)) return;
    await underAllLatchesSoon(access, () => access.setState(STATE.fewReplicas, areFew()));
  }

  /**
   * Closes the backlog and stops recording changes, because no replica reconnected within repl-backlog-ttl. The next
   * replica needs a full synchronization.
   */
  private async closeStream(): Promise<void> {
    const { access, stream } = this;
    await underAllLatchesSoon(access, () => {
      if (stream.close(newHistoryId(this.host.random))) Atomics.and(access.process, PROCESS.notify, ~NOTIFY.stream);
    });
  }
}
