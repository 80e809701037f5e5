/** Gives the journals a commit log once a group commit could have used one (src/storage/journal/commit-log.ts). It runs on the acceptor. */
import { fstatSync, statfsSync, statSync } from 'node:fs';
import type { SettingsStore } from '../../config/settings-store.ts';
import type { Log } from '../../engine/stats/log.ts';
import { closeQuietly, errnoText, removeQuietly, systemFiles } from '../../env/files.ts';
import type { Host } from '../../env/host.ts';
import { commitLogPath, createCommitLog } from '../../storage/files/commit-log-file.ts';
import { DamageError } from '../../storage/files/damage.ts';
import { type DataSetLocation, readShardManifest, shardFiles } from '../../storage/files/data-set.ts';
import { JournalControl } from '../../storage/journal/journal-control.ts';
import { type JournalMemory, JournalWords } from '../../storage/journal/journal-memory.ts';
import type { ShardAccess } from '../../storage/shard/shard-access.ts';
import { dataSetLocation } from './data-directory.ts';
import { lockDataSet, unlockDataSet, WORK } from './data-set-lock.ts';

/** After a failure the next attempt, or the next warning, waits this long. */
const RETRY_MS = 60_000;
/** The log must not take the last space, without which writes are refused. */
const MIN_FREE_BYTES = 16 * 2 ** 20;
const PERMISSION_BITS = 0o777;

export interface CommitLogParts {
  host: Host;
  settings: SettingsStore;
  log: Log;
  access: ShardAccess;
  memory: JournalMemory;
}

/** Creates, closes and removes the file of the commit log. */
export class CommitLogKeeper {
  private readonly parts: CommitLogParts;
  private readonly control: JournalControl;
  private open: { fd: number; path: string } | null = null;
  private quietUntilMs = 0;

  constructor(parts: CommitLogParts) {
    this.parts = parts;
    this.control = new JournalControl(parts.memory);
    parts.host.atExit(() => this.close());
  }

  /** Called periodically. */
  tick(): void {
    const { control } = this;
    const { host, access } = this.parts;
    if (!control.hasCommitLog) this.close();
    if (host.clock.uptimeMs() < this.quietUntilMs) return;
    const errno = control.takeCommitLogErrno();
    if (errno !== 0) return this.warn(errnoText(errno));
    if (!control.wantsCommitLog || lockDataSet(access.process, WORK.commitLog) !== 0) return;
    try {
      this.create(dataSetLocation(this.parts.settings));
    } catch (error) {
      if (!(error instanceof DamageError) && !(error instanceof Error && 'syscall' in error)) throw error;
      this.warn(error.message);
    } finally {
      unlockDataSet(access.process);
    }
  }

  /** Removes the file at the end of the server, when the files of the shards have been synced. */
  remove(): void {
    if (this.open !== null) removeQuietly(systemFiles, this.open.path);
  }

  private create(location: DataSetLocation): void {
    const words = new JournalWords(this.parts.memory, 0);
    if (words.i32[words.fd] < 0) return;
    const journal = fstatSync(words.i32[words.fd]);
    const named = statSync(shardFiles(location, 0, readShardManifest(location, 0)).at(-1)!.path);
    // The setting dir can change while the journals stay where they are. A start would not find a log elsewhere.
    if (named.ino !== journal.ino || named.dev !== journal.dev) return this.warn('the journal is in another directory');
    const { bavail, bsize } = statfsSync(location.directory);
    if (bavail * bsize < MIN_FREE_BYTES) return this.warn('the disk is nearly full');
    const fd = createCommitLog(location, journal.mode & PERMISSION_BITS);
    this.open = { fd, path: commitLogPath(location) };
    this.control.useCommitLog(fd);
  }

  private close(): void {
    if (this.open !== null) closeQuietly(systemFiles, this.open.fd);
    this.open = null;
  }

  private warn(reason: string): void {
    const { host, log } = this.parts;
    this.quietUntilMs = host.clock.uptimeMs() + RETRY_MS;
    log.line('warning', `Without a working commit log, each commit syncs the files of its shards: ${reason}`);
  }
}
