/**
 * Decides when to take a snapshot or rewrite the journal: on request, at save points, and when the journal has grown
 * enough.
 */

import type { SaveMode } from '../../engine/api/session/acceptor-requests.ts';
import { SAVE } from '../../engine/stats/save-state.ts';
import { isSystemError } from '../../env/thrown.ts';
import { MAX_FILE_LINE_BYTES } from '../../storage/files/aof-lines.ts';
import { DamageError } from '../../storage/files/damage.ts';
import { sweepHistory } from '../../storage/files/data-set.ts';
import { LOADING_BITS, STATE } from '../../storage/shard/shared-memory.ts';
import { hasNoDirectory, NEEDS_DIRECTORY } from './data-directory.ts';
import type { DataFiles, DataFilesDeps } from './data-files.ts';
import { rewriteJournals, trackRewrite } from './journal-rewrite.ts';
import { NOT_CAUGHT_UP } from './snapshots.ts';

/** Save points are ignored for this long after a failed snapshot, as in Redis. */
const SAVE_RETRY_MS = 5000;
/** How long automatic rewrites are suspended after a failed rewrite. The delay doubles with each further failure. */
const FIRST_REWRITE_DELAY_MS = 60_000;
const MAX_REWRITE_DELAY_MS = 3_600_000;
const REWRITE_STARTED = '+Background append only file rewriting started\r\n';
const SAVE_SCHEDULED = '+Background saving scheduled\r\n';

/** Returns Raft's `DurabilityProvider`, if Raft is on. A rewrite then compacts the Raft log instead of the journals. */
type FindProvider = () => { compact(): Promise<string | null> } | undefined;

/** Starts snapshots and journal rewrites on the acceptor, one at a time, for commands and from its periodic `tick`. */
export class Saving {
  private readonly dataFiles: DataFiles;
  private readonly deps: DataFilesDeps;
  private readonly durabilityProvider: FindProvider;
  /** True if BGSAVE SCHEDULE has requested a snapshot that could not start yet. */
  private scheduled = false;
  /** True if aof-disable-auto-gc has been on since the obsolete files were last removed. */
  private hasHistory: boolean;
  private rewriteDelayMs = 0;
  private noRewriteBeforeMs = 0;

  constructor(dataFiles: DataFiles, durabilityProvider: FindProvider) {
    this.dataFiles = dataFiles;
    this.deps = dataFiles.deps;
    this.durabilityProvider = durabilityProvider;
    this.hasHistory = this.deps.settings.flag('aof-disable-auto-gc');
  }

  /**
   * Runs SAVE, BGSAVE or BGREWRITEAOF, and passes the RESP reply to `answer`: for SAVE when it has finished, for the
   * other two when they have started.
   */
  async save(how: SaveMode, answer: (reply: string) => void): Promise<void> {
    const { access, snapshots } = this.deps;
    if ((access.stateBits() & LOADING_BITS) !== 0) return answer('-LOADING the data set is being loaded\r\n');
    if (hasNoDirectory(this.deps.settings)) return answer(`-ERR ${NEEDS_DIRECTORY}\r\n`);
    if (how === 'rewrite') return this.rewrite(answer);
    if (how === 'cancel') return answer(this.cancel());
    if (how === 'schedule' && (snapshots.running || snapshots.isBehind)) {
      this.scheduled = true;
      return answer(SAVE_SCHEDULED);
    }
    if (snapshots.running) return answer('-ERR Background save already in progress\r\n');
    if (how === 'save') {
      const errorText = await snapshots.save(() => {}, false);
      return answer(errorText === null ? '+OK\r\n' : '-ERR\r\n');
    }
    let begun = false;
    const started = (): void => {
      begun = true;
      answer('+Background saving started\r\n');
    };
    const errorText = await (how === 'schedule' ? this.saveOrSchedule(started) : snapshots.save(started));
    if (begun) return;
    const isScheduled = how === 'schedule' && errorText === NOT_CAUGHT_UP;
    answer(isScheduled ? SAVE_SCHEDULED : `-ERR Can't save in background: ${errorText}\r\n`);
  }

  /** Works like `Snapshots.save`, and schedules the save if a Raft region has fallen behind before it could begin. */
  private async saveOrSchedule(started: () => void): Promise<string | null> {
    const errorText = await this.deps.snapshots.save(started);
    if (errorText === NOT_CAUGHT_UP) this.scheduled = true;
    return errorText;
  }

  /** Runs BGSAVE CANCEL, and returns its reply. As in Valkey, a scheduled save is cancelled only if none is running. */
  private cancel(): string {
    if (this.deps.snapshots.cancelBackgroundSave()) return '+Background saving cancelled\r\n';
    if (!this.scheduled) return '-ERR Background saving is currently not in progress or scheduled\r\n';
    this.scheduled = false;
    return '+Scheduled background saving cancelled\r\n';
  }

  /**
   * Rewrites the journal, or schedules the rewrite if a snapshot or another data set operation is running. `answer` is
   * null for an automatic or scheduled rewrite.
   */
  async rewrite(answer: ((reply: string) => void) | null): Promise<void> {
    const { saves, snapshots } = this.deps;
    const provider = this.durabilityProvider();
    if (saves[SAVE.rewriteBegunMs] !== 0)
      return answer?.('-ERR Background append only file rewriting already in progress\r\n');
    if (snapshots.running || this.dataFiles.state !== 'idle') {
      saves[SAVE.rewriteScheduled] = 1;
      return answer?.('+Background append only file rewriting scheduled\r\n');
    }
    saves[SAVE.rewriteScheduled] = 0;
    if (provider !== undefined) {
      await trackRewrite(this.deps, () => {
        answer?.(REWRITE_STARTED);
        return provider.compact();
      });
      return;
    }
    await this.dataFiles.run('rewriting', () => this.rewriteFiles(answer));
  }

  private async rewriteFiles(answer: ((reply: string) => void) | null): Promise<void> {
    let begun = false;
    const errorText = await rewriteJournals(this.dataFiles, () => {
      begun = true;
      answer?.(REWRITE_STARTED);
    });
    if (errorText !== null && !begun) answer?.(`-ERR Can't rewrite the append only file: ${errorText}\r\n`);
    this.rewriteDelayMs =
      errorText === null
        ? 0
        : Math.min(Math.max(this.rewriteDelayMs * 2, FIRST_REWRITE_DELAY_MS), MAX_REWRITE_DELAY_MS);
    this.noRewriteBeforeMs = this.deps.host.clock.uptimeMs() + this.rewriteDelayMs;
  }

  /** Returns the size of the journal's files, or 0 while automatic rewrites are disabled or suspended. */
  rewritableBytes(): number {
    const { host, settings, saves, memory } = this.deps;
    if (memory.hasDurabilityProvider || settings.number('auto-aof-rewrite-percentage') === 0) return 0;
    if (!this.dataFiles.isOn || host.clock.uptimeMs() < this.noRewriteBeforeMs) return 0;
    let bytes = saves[SAVE.baseBytes] + saves[SAVE.closedIncrementBytes];
    for (const journal of this.dataFiles.journals) bytes += journal.fileBytes();
    return bytes;
  }

  /** Returns true if the journal has reached auto-aof-rewrite-percentage and auto-aof-rewrite-min-size. */
  isRewriteDue(): boolean {
    const { settings, saves, memory } = this.deps;
    // The first line of an empty increment is no growth. Otherwise a small data set would be rewritten without end.
    const base = saves[SAVE.baseBytes] + memory.shards * MAX_FILE_LINE_BYTES;
    const bytes = this.rewritableBytes();
    if (bytes === 0 || bytes < settings.number('auto-aof-rewrite-min-size')) return false;
    return ((bytes - base) * 100) / base >= settings.number('auto-aof-rewrite-percentage');
  }

  /** Starts a snapshot or rewrite that is scheduled or due. Called ten times a second. */
  tick(): void {
    const { host, access, snapshots, saves } = this.deps;
    snapshots.readDelay();
    this.hasHistory ||= this.deps.settings.flag('aof-disable-auto-gc');
    if ((access.stateBits() & (LOADING_BITS | STATE.shuttingDown)) !== 0 || snapshots.running) return;
    this.collectHistory();
    // A save would fail while committed data is missing in memory, so it stays due.
    const maySave = !snapshots.isBehind;
    if (maySave && this.scheduled) {
      this.scheduled = false;
      host.watch(this.saveOrSchedule(() => {}));
    } else if (maySave && saves[SAVE.owedByFlush] !== 0) {
      saves[SAVE.owedByFlush] = 0;
      // As in Redis, a failure does not stop writes: no save point is due, so none would soon allow them again.
      host.watch(snapshots.save(() => {}, false));
    } else if (saves[SAVE.rewriteScheduled] !== 0 || this.isRewriteDue()) {
      host.watch(this.rewrite(null));
    } else if (maySave) {
      this.checkSavePoints();
    }
  }

  /** Removes the files that aof-disable-auto-gc has kept, once it is turned off. */
  private collectHistory(): void {
    const { dataFiles } = this;
    const { settings, memory, log } = this.deps;
    if (!this.hasHistory || settings.flag('aof-disable-auto-gc') || !dataFiles.isOn) return;
    if (dataFiles.state !== 'idle' || !dataFiles.control.hasFiles) return;
    this.hasHistory = false;
    try {
      if (dataFiles.isClaimed) sweepHistory(dataFiles.location, memory.shards);
    } catch (error) {
      if (!(error instanceof DamageError || isSystemError(error))) throw error;
      log.line('warning', `Failed to remove the obsolete AOF files: ${error.message}`);
    }
  }

  /** Starts a snapshot if a save point is due. */
  private checkSavePoints(): void {
    const { host, settings, snapshots, log } = this.deps;
    const nowMs = host.clock.monotonicMs();
    const changes = snapshots.unsavedChanges();
    if (changes === 0 || nowMs - snapshots.lastFailureMs < SAVE_RETRY_MS) return;
    const words = settings.text('save').split(' ');
    for (let i = 0; i + 1 < words.length; i += 2) {
      if (changes < Number(words[i + 1]) || nowMs - snapshots.lastSaveMs <= Number(words[i]) * 1000) continue;
      log.line('notice', `${words[i + 1]} changes in ${words[i]} seconds. Saving...`);
      host.watch(snapshots.save(() => {}));
      return;
    }
  }
}
