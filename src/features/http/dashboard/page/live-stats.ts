/** Polls the server's statistics once per second while a user is signed in. */

import { signal } from '@preact/signals';
import { type Diagnosis, diagnose } from '../../../../diagnosis/diagnose.ts';
import { type HotKeysSession, parseHotKeys } from '../../../../diagnosis/hot-key-shares.ts';
import type { ServerSample } from '../../../../diagnosis/interval.ts';
import type { Sample } from '../load-sample.ts';
import { PermittedApi } from './permitted-api.ts';
import type { PermittedCommands } from './permitted-commands.ts';
import { SampleHistory } from './sample-history.ts';
import {
  CommandError,
  ConnectionError,
  LoginError,
  NOT_RESPONDING,
  type NotReady,
  type ServerApi,
} from './server-api.ts';
import { type ServerSnapshot, takeSnapshot } from './server-snapshot.ts';

const EVERY_MS = 1000;
/** A poll that takes longer is reported as a failure, because a frozen server keeps its connections open. */
const OVERDUE_MS = 3000;
/** The number of snapshots over which tables show the average. */
const AVERAGED = 10;
/**
 * The polling interval while the page is hidden. Polling continues, so that the longer chart ranges still get samples.
 */
const EVERY_MS_HIDDEN = 10_000;

type Snapshot = ServerSnapshot & Pick<ServerSample, 'hotKeys'>;

const sampleOf = ({ info, clients, hotKeys }: Snapshot): ServerSample => ({ info: info.fields, clients, hotKeys });

export interface LiveState {
  /** The latest snapshot, or null before the first answer. */
  readonly now: ServerSnapshot | null;
  /**
   * An earlier snapshot, or null if there is none yet. Tables show the average since that snapshot, because values that
   * change every second are hard to read.
   */
  readonly before: ServerSnapshot | null;
  /** The error of the latest poll, or null if it succeeded. */
  readonly failure: Error | null;
}

const NO_STATISTICS: LiveState = { now: null, before: null, failure: null };

/**
 * Polls from construction until `stop`. If the server rejects the credentials, polling stops and `onLoginRefused` is
 * called. For a user who may not run INFO, it polls only the readiness and the permissions.
 */
export class LiveStats {
  readonly state = signal(NO_STATISTICS);
  /** The reasons why the server is not ready. */
  readonly reasons = signal<readonly NotReady[]>([]);
  /** The diagnosis of the server, or null if the latest snapshots are missing or cannot be compared. */
  readonly diagnosis = signal<Diagnosis | null>(null);
  readonly history = new SampleHistory();
  private readonly api: ServerApi;
  private readonly permitted: PermittedCommands;
  private readonly onLoginRefused: (error: LoginError) => void;
  /** The latest snapshots with the same run ID, oldest first. */
  private recent: Snapshot[] = [];
  private timer = 0;
  private hasHistory = false;
  private isStopped = false;

  constructor(api: ServerApi, permitted: PermittedCommands, onLoginRefused: (error: LoginError) => void) {
    this.api = api;
    this.permitted = permitted;
    this.onLoginRefused = onLoginRefused;
    document.addEventListener('visibilitychange', this.pollIfVisible);
    void this.poll();
  }

  stop(): void {
    this.isStopped = true;
    clearTimeout(this.timer);
    document.removeEventListener('visibilitychange', this.pollIfVisible);
  }

  private readonly pollIfVisible = (): void => {
    if (document.hidden || this.timer === 0) return;
    clearTimeout(this.timer);
    void this.poll();
  };

  private async poll(): Promise<void> {
    this.timer = 0;
    const began = performance.now();
    // The poll is not aborted, so that a server that is merely slow still delivers its statistics.
    const overdue = setTimeout(() => this.fail(new ConnectionError(NOT_RESPONDING)), OVERDUE_MS);
    try {
      await this.askReadiness();
      await this.permitted.refresh();
      if (this.permitted.has('info')) await this.askStatistics();
      else this.forgetStatistics();
    } catch (error) {
      if (this.isStopped) return;
      if (error instanceof LoginError) return this.onLoginRefused(error);
      this.history.interrupt();
      this.fail(error instanceof Error ? error : new Error(String(error)));
    } finally {
      clearTimeout(overdue);
    }
    if (this.isStopped) return;
    const everyMs = document.hidden ? EVERY_MS_HIDDEN : EVERY_MS;
    this.timer = setTimeout(() => void this.poll(), Math.max(100, everyMs - (performance.now() - began)));
  }

  private async askStatistics(): Promise<void> {
    if (!this.hasHistory) this.history.begin((await this.api.history()) as Sample[]);
    this.hasHistory = true;
    this.accept({ ...(await takeSnapshot(this.api)), hotKeys: await this.readHotKeys() });
  }

  private forgetStatistics(): void {
    this.recent = [];
    this.diagnosis.value = null;
    this.state.value = NO_STATISTICS;
  }

  private fail(failure: Error): void {
    this.diagnosis.value = null;
    this.state.value = { ...this.state.value, failure };
  }

  /** Runs HOTKEYS GET only while its result can affect the diagnosis, so that the page usually runs no command. */
  private async readHotKeys(): Promise<HotKeysSession | null> {
    const kind = this.diagnosis.value?.limit?.kind;
    if (!this.permitted.has('hotkeys|get') || (kind !== 'hot-shard' && kind !== 'hot-key')) return null;
    try {
      return parseHotKeys(await new PermittedApi(this.api).runRedacted(['HOTKEYS', 'GET']));
    } catch (error) {
      if (!(error instanceof CommandError)) throw error;
      // Without a result, the diagnosis reports that keys were not tracked.
      return null;
    }
  }

  /**
   * Updates `reasons` from `/readyz`. This is independent of the statistics request, because a Raft member that has not
   * joined a group answers only health checks.
   */
  private async askReadiness(): Promise<void> {
    let reasons: NotReady[] = [];
    try {
      reasons = await this.api.readiness();
    } finally {
      this.reasons.value = reasons;
    }
  }

  private accept(now: Snapshot): void {
    const last = this.recent.at(-1);
    // After a server restart, or after its clock was set back, the earlier snapshots are not comparable.
    if (last?.runId !== now.runId || last.timeMs >= now.timeMs) {
      this.history.interrupt();
      this.recent = [];
    }
    this.history.add(now);
    const before = this.recent[0] ?? null;
    this.recent = [...this.recent, now].slice(-AVERAGED);
    this.state.value = { now, before, failure: null };
    this.diagnosis.value = before && diagnose(sampleOf(before), sampleOf(now));
  }
}
