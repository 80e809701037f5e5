/**
 * One thread's view of the replication link: reports its state, and waits for its progress. It only reads the server's
 * memory.
 */
import { type SettingsMemory, SettingsStore } from '../../config/settings-store.ts';
import type { LinkNotifier } from '../../storage/backlog/link-notifier.ts';
import { LinkState } from '../../storage/backlog/link-state.ts';
import { LINK } from '../../storage/backlog/replication-memory.ts';
import { type CodedError, skeinError } from '../errors.ts';
import type { SharedClock } from '../shared-clock.ts';
import { connectionError } from './master-connection.ts';
import type { ReplicaStatus } from './replica-api.ts';
import { afterTimeout } from './timeouts.ts';

/** The shared memory and timeout that a thread needs to use a replica. It does not reference the data's memory. */
export interface ReplicaMemory {
  /** See LinkState. */
  readonly link: SharedArrayBuffer;
  readonly settings: SettingsMemory;
  readonly timeoutMs: number;
}

const LINK_NAMES: Readonly<Record<number, ReplicaStatus['link']>> = {
  [LINK.none]: 'connecting',
  [LINK.connecting]: 'connecting',
  [LINK.handshake]: 'connecting',
  [LINK.syncing]: 'syncing',
  [LINK.connected]: 'up',
  [LINK.down]: 'down',
};

/**
 * Reads the replication link's state without any latch, so attached threads can also use it. Call `end` when the server
 * has stopped.
 */
export class LinkView {
  readonly settings: SettingsStore;
  readonly news: LinkNotifier;
  readonly timeoutMs: number;
  hasEnded = false;
  private readonly state: LinkState;
  private readonly clock: SharedClock;
  private hasBeenUp = false;

  constructor({ link, settings, timeoutMs }: ReplicaMemory, clock: SharedClock) {
    this.settings = new SettingsStore(settings);
    this.state = new LinkState(link);
    this.news = this.state.notifier;
    this.timeoutMs = timeoutMs;
    this.clock = clock;
  }

  /** The master's address as `host port`, or '' if this server has become a master or has stopped. */
  get master(): string {
    return this.hasEnded ? '' : this.settings.text('replicaof');
  }

  /** True if the replica holds a copy of the master's data. Every synchronous read checks this. */
  get hasData(): boolean {
    return (this.hasBeenUp ||= this.news.events.ups > 0) && !this.state.isDataDropped;
  }

  get name(): ReplicaStatus['link'] {
    if (this.master === '') return 'none';
    return this.news.events.applyError === '' ? LINK_NAMES[this.state.state] : 'stopped';
  }

  get lastError(): CodedError | null {
    const { applyError, failure, failures, hadConnected } = this.news.events;
    if (applyError !== '') return skeinError('SKEIN_SYNC_FAILED', `Replication has stopped: ${applyError}`);
    if (failures === 0) return null;
    const error = connectionError(this.master, failure);
    if (!hadConnected || error.code === 'SKEIN_MASTER_DENIED') return error;
    return skeinError('SKEIN_SYNC_FAILED', `The link to the master has failed: ${failure}`);
  }

  status(): ReplicaStatus {
    const { inputMs } = this.state.stats();
    return {
      link: this.name,
      master: this.master.replace(' ', ':') || null,
      hasData: this.hasData,
      replicationId: this.news.events.id || null,
      offset: this.news.offset,
      silentMs: inputMs === 0 ? null : Math.max(this.clock.monotonicMs() - inputMs, 0),
      lastError: this.lastError,
    };
  }

  /** Describes the state of the link, for use in error messages. */
  describe(): string {
    const { name, lastError } = this;
    return `the link is ${name}${name === 'up' || lastError === null ? '' : ` (${lastError.message})`}`;
  }

  /** Returns the master's address. Throws if the server has stopped or is no longer a replica. */
  checkedMaster(): string {
    const { master } = this;
    if (this.hasEnded) throw skeinError('SKEIN_SERVER_CLOSED', 'The server is closed');
    if (master === '') throw skeinError('SKEIN_INVALID_STATE', 'The server is no longer a replica');
    return master;
  }

  /**
   * Resolves with true when `isDone` returns true, or with false after `ms`. `isDone` is re-evaluated whenever the link
   * makes progress. Rejects like `checkedMaster`.
   */
  async until(isDone: () => boolean, ms: number, signal?: AbortSignal): Promise<boolean> {
    if (isDone()) return true;
    let isLate = false;
    const wake = (): void => this.news.wake();
    const cancel = afterTimeout(ms, () => {
      isLate = true;
      wake();
    });
    signal?.addEventListener('abort', wake);
    try {
      for (;;) {
        const seen = this.news.progress;
        if (isDone()) return true;
        this.checkedMaster();
        signal?.throwIfAborted();
        if (isLate) return false;
        await this.news.progressAfter(seen);
      }
    } finally {
      cancel();
      signal?.removeEventListener('abort', wake);
    }
  }

  /**
   * Resolves when the initial sync is complete. Rejects immediately if the master denies access or is unreachable.
   * Other failures, such as a master that is still loading, are retried until the timeout, and at least once, because a
   * very large key requires a second sync. A sync that makes progress has no time limit.
   */
  async firstSync(): Promise<void> {
    const { news, timeoutMs } = this;
    let isRetrying = true;
    let failures = 0;
    const isDecided = (): boolean => {
      if (this.hasData) return true;
      if (news.events.failures === failures) return false;
      failures = news.events.failures;
      return (!isRetrying && failures > 1) || this.name === 'stopped' || this.lastError?.code !== 'SKEIN_SYNC_FAILED';
    };
    for (let inputMs = 0; !(await this.until(isDecided, timeoutMs)); inputMs = this.state.stats().inputMs) {
      isRetrying = false;
      // Do not time out during a sync. The link detects an unresponsive master itself (repl-timeout), and no input
      // arrives while the received data is being loaded.
      if (this.name !== 'syncing' && this.state.stats().inputMs === inputMs)
        throw this.lastError ?? connectionError(this.master, `it has not answered for ${timeoutMs} ms`);
    }
    if (!this.hasData) throw this.lastError;
  }

  /** Aborts all waits of this thread. Call it when the server has stopped. */
  end(): void {
    this.hasEnded = true;
    this.news.wake();
  }
}
