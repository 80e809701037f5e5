/** Implements `oom-score-adj`, which tells Linux's out-of-memory killer how readily to choose this process. */
import type { SettingsStore } from '../../config/settings-store.ts';
import type { Log } from '../../engine/stats/log.ts';
import type { FileSystem } from '../../env/file-system.ts';
import { isSystemError } from '../../env/thrown.ts';

const PATH = '/proc/self/oom_score_adj';
const MAX_SCORE = 1000;

/** Keeps the score in line with the settings and the role. The third score is unused, because Skein does not fork. */
export class OomScore {
  private readonly settings: SettingsStore;
  private readonly files: Pick<FileSystem, 'readToEnd' | 'writeText'>;
  private readonly log: Pick<Log, 'line' | 'isReplica'>;
  /** The score before the first change. Relative scores are added to it, and `no` restores it. */
  private original: number | undefined;
  /** The mode and the score of the last attempt, and why it failed. */
  private attempted = 'no';
  private errorText: string | null = null;
  /** The settings that the server started with, or that CONFIG SET last accepted. */
  private accepted: string;
  /** The settings of a failed CONFIG SET, until its worker has undone them. */
  private rejected: string | null = null;

  constructor(settings: SettingsStore, files: OomScore['files'], log: OomScore['log']) {
    this.settings = settings;
    this.files = files;
    this.log = log;
    this.accepted = this.configured;
  }

  private get configured(): string {
    return `${this.settings.text('oom-score-adj')} ${this.settings.text('oom-score-adj-values')}`;
  }

  /** Writes the score if the settings or the role have changed. As in Redis, a failure is logged. */
  update(): void {
    const { configured } = this;
    if (configured !== this.rejected) this.rejected = null;
    const [mode, ofMaster, ofReplica] = (this.rejected === null ? configured : this.accepted).split(' ');
    const value = Number(this.log.isReplica() ? ofReplica : ofMaster);
    const wanted = mode === 'no' ? mode : `${mode} ${value}`;
    if (wanted === this.attempted) return;
    this.attempted = wanted;
    this.errorText = null;
    if (mode === 'no' && this.original === undefined) return;
    try {
      this.original ??= Number(this.files.readToEnd(PATH).toString());
      const score = mode === 'absolute' ? value : this.original + (mode === 'no' ? 0 : value);
      this.files.writeText(PATH, `${Math.max(-MAX_SCORE, Math.min(score, MAX_SCORE))}\n`, 'w');
    } catch (error) {
      if (!isSystemError(error)) throw error;
      this.errorText = error.message;
      this.log.line('warning', `Unable to write oom_score_adj: ${error.message}`);
    }
  }

  /** Applies a CONFIG SET. Returns an error message if it has changed these settings, and they cannot be applied. */
  applySettings(): string | null {
    this.rejected = null;
    this.update();
    return this.configured === this.accepted ? null : this.errorText;
  }

  /** Ends a CONFIG SET that `applySettings` has applied. If another setting has failed, the old score is restored. */
  settle(hasSucceeded: boolean): void {
    if (hasSucceeded) this.accepted = this.configured;
    else this.rejected = this.configured;
    this.update();
  }
}
