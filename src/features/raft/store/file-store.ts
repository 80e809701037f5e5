/** The directory of a region: its vote, its log and its snapshot. docs/internals/formats.md describes the files. */
import { dirname } from 'node:path';
import { closeQuietly, type Files, OPEN, removeQuietly, writeSynced } from '../../../env/files.ts';
import type { LogEntry, SnapshotHead, Vote } from '../core/raft-types.ts';
import type { Done, RegionStore, StoredSnapshot } from '../region-ports.ts';
import { checkedJson, readCheckedJson } from './checked-json.ts';
import { IDENTITY_FILE, regionDirectory } from './node-identity.ts';
import { type LogDeps, SegmentLog } from './segment-log.ts';
import { damage, once } from './store-disk.ts';
import { readVote, VoteFile } from './vote-file.ts';

/** The file with the metadata (SnapshotHead) that identifies the current snapshot. */
const HEAD_FILE = 'head';

export interface StoreDeps extends LogDeps {
  /** The directory of the node. */
  readonly directory: string;
}

function snapshotPath(directory: string, { index }: SnapshotHead): string {
  return `${directory}/snapshot-${index}.rdb`;
}

/** Returns the head and path of the region's snapshot, or null if it has none. Throws DamageError. */
export function readSnapshot(files: Files, directory: string): StoredSnapshot | null {
  const head = readCheckedJson<SnapshotHead>(files, `${directory}/${HEAD_FILE}`);
  if (head === null) return null;
  const path = snapshotPath(directory, head);
  if (!files.exists(path)) throw damage(path, 0, 'the file is missing');
  return { head, path };
}

/** Creates the directory of a region atomically: after a crash it is complete, or does not exist. */
function createDirectory(files: Files, directory: string, region: number, fill: (making: string) => void): void {
  const making = `${regionDirectory(directory, region)}.making`;
  files.removeDirectory(making);
  files.makeDirectory(making);
  VoteFile.create(files, making);
  fill(making);
  files.syncDirectory(making);
  files.rename(making, regionDirectory(directory, region));
  once(() => files.syncDirectory(directory));
}

function createEmptyDirectory(files: Files, directory: string, region: number): void {
  createDirectory(files, directory, region, (making) => SegmentLog.create(files, making));
}

/**
 * Prepares the directory of a node without an identity, and removes the leftovers of an interrupted first start. Throws
 * DamageError if the node has been a member before.
 */
export function prepareNewDirectory(files: Files, directory: string): void {
  const first = regionDirectory(directory, 0);
  if (files.exists(first)) {
    if (readVote(files, first).vote.term > 0) throw damage(`${directory}/${IDENTITY_FILE}`, 0, 'the file is missing');
    files.rename(first, `${first}.making`);
  }
  files.makeDirectory(directory);
  files.syncDirectory(dirname(directory));
  createEmptyDirectory(files, directory, 0);
}

/** The file-based RegionStore. That interface documents the durability guarantees and which errors are permanent. */
export class FileStore implements RegionStore {
  snapshot: StoredSnapshot | null;
  snapshotBytes = 0;
  private readonly deps: StoreDeps;
  private readonly files: Files;
  private readonly directory: string;
  private readonly votes: VoteFile;
  private readonly log: SegmentLog;
  private temporaryFiles = 0;

  /** Opens the directory of a region, or creates it. Throws DamageError. */
  constructor(deps: StoreDeps, region: number) {
    const files = (this.files = deps.disk.files);
    const directory = (this.directory = regionDirectory(deps.directory, region));
    this.deps = deps;
    if (!files.exists(directory)) createEmptyDirectory(files, deps.directory, region);
    // Sync the directories, because a killed process may have left directory entries that are not durable yet.
    files.syncDirectory(deps.directory);
    files.syncDirectory(directory);
    this.snapshot = readSnapshot(files, directory);
    this.votes = new VoteFile(files, directory);
    this.log = new SegmentLog(deps, directory, this.snapshot?.head.index ?? 0);
    this.removeUnused(/^(temp|snapshot)-/);
    this.measureSnapshot();
  }

  get vote(): Vote {
    return this.votes.vote;
  }

  /** The size of the snapshot, and of the log after it. */
  get dataBytes(): number {
    return this.snapshotBytes + this.log.bytesAfter(this.snapshot?.head.index ?? 0);
  }

  get firstIndex(): number {
    return this.log.firstIndex;
  }

  get lastIndex(): number {
    return this.log.lastIndex;
  }

  saveVote(vote: Vote): void {
    // Safe to retry after a full disk: the whole slot is rewritten, and the other slot still contains the previous
    // vote.
    this.votes.save(vote);
  }

  append(entries: readonly LogEntry[], done: Done): void {
    this.log.append(entries, done);
  }

  read(first: number, last: number, maxBytes: number): LogEntry[] {
    return this.log.read(first, last, maxBytes);
  }

  locate(index: number): { path: string; offset: number } {
    return this.log.locate(index);
  }

  dropAfter(index: number): void {
    once(() => this.log.dropAfter(index));
  }

  resetLog(index: number): void {
    this.log.reset(index);
  }

  compact(index: number, keepBytes: number): void {
    once(() => this.log.compact(index, keepBytes));
  }

  newSnapshotPath(): string {
    return `${this.directory}/temp-${++this.temporaryFiles}.rdb`;
  }

  adoptSnapshot(from: string, head: SnapshotHead): void {
    const { files, directory } = this;
    const path = snapshotPath(directory, head);
    const nextHead = `${directory}/temp-${HEAD_FILE}`;
    writeSynced(files, nextHead, checkedJson(head));
    files.rename(from, path);
    once(() => {
      files.syncDirectory(directory);
      files.rename(nextHead, `${directory}/${HEAD_FILE}`);
      files.syncDirectory(directory);
    });
    this.snapshot = { head, path };
    this.removeUnused(/^snapshot-/);
    this.measureSnapshot();
  }

  discard(path: string): void {
    removeQuietly(this.files, path);
  }

  fork(region: number, index: number): void {
    const { deps, snapshot } = this;
    createDirectory(this.files, deps.directory, region, (making) => {
      this.log.copyTo(making, index);
      if (snapshot === null) return;
      deps.disk.link(snapshot.path, snapshotPath(making, snapshot.head));
      writeSynced(this.files, `${making}/${HEAD_FILE}`, checkedJson(snapshot.head));
    });
  }

  /** Marks the last write as complete (see `SegmentLog.seal`). Call it periodically. */
  seal(): void {
    this.log.seal();
  }

  close(): void {
    this.log.close();
    this.votes.close();
  }

  private removeUnused(names: RegExp): void {
    for (const name of this.files.list(this.directory)) {
      const path = `${this.directory}/${name}`;
      if (names.test(name) && path !== this.snapshot?.path) this.discard(path);
    }
  }

  private measureSnapshot(): void {
    if (this.snapshot === null) return;
    const fd = this.files.open(this.snapshot.path, OPEN.read);
    this.snapshotBytes = this.files.size(fd);
    closeQuietly(this.files, fd);
  }
}
