/** The folder of a region: its vote, its log and its snapshot. docs/internals/formats.md describes the files. */
import { dirname } from 'node:path';
import { closeQuietly, type Files, OPEN, removeQuietly, writeSynced } from '../../../env/files.ts';
import type { Round, SnapshotHead, Vote } from '../core/raft-types.ts';
import type { Done, RegionStore, StoredSnapshot } from '../region-ports.ts';
import { checkedJson, readCheckedJson } from './checked-json.ts';
import { IDENTITY_FILE, regionFolder } from './node-identity.ts';
import { type LogParts, SegmentLog } from './segment-log.ts';
import { damage, once } from './store-disk.ts';
import { readVote, VoteFile } from './vote-file.ts';

/** Names the snapshot that counts. */
const HEAD_FILE = 'head';

export interface StoreParts extends LogParts {
  /** Of the node. */
  readonly folder: string;
}

function snapshotPath(folder: string, { index }: SnapshotHead): string {
  return `${folder}/snapshot-${index}.rdb`;
}

/** Throws DamageError. */
export function readSnapshot(files: Files, folder: string): StoredSnapshot | null {
  const head = readCheckedJson<SnapshotHead>(files, `${folder}/${HEAD_FILE}`);
  if (head === null) return null;
  const path = snapshotPath(folder, head);
  if (!files.exists(path)) throw damage(path, 0, 'the file is missing');
  return { head, path };
}

/** After a crash the folder is complete, or does not exist. */
function createFolder(files: Files, folder: string, region: number, fill: (making: string) => void): void {
  const making = `${regionFolder(folder, region)}.making`;
  files.removeFolder(making);
  files.makeFolder(making);
  VoteFile.create(files, making);
  fill(making);
  files.syncFolder(making);
  files.rename(making, regionFolder(folder, region));
  once(() => files.syncFolder(folder));
}

function createEmptyFolder(files: Files, folder: string, region: number): void {
  createFolder(files, folder, region, (making) => SegmentLog.create(files, making));
}

/** For a node without an identity: removes what an interrupted first start has left. Throws DamageError if the node has been a member. */
export function prepareNewFolder(files: Files, folder: string): void {
  const first = regionFolder(folder, 0);
  if (files.exists(first)) {
    if (readVote(files, first).vote.term > 0) throw damage(`${folder}/${IDENTITY_FILE}`, 0, 'the file is missing');
    files.rename(first, `${first}.making`);
  }
  files.makeFolder(folder);
  files.syncFolder(dirname(folder));
  createEmptyFolder(files, folder, 0);
}

export class FileStore implements RegionStore {
  snapshot: StoredSnapshot | null;
  snapshotBytes = 0;
  private readonly parts: StoreParts;
  private readonly files: Files;
  private readonly folder: string;
  private readonly votes: VoteFile;
  private readonly log: SegmentLog;
  private temporaryFiles = 0;

  /** Opens the folder of a region, or creates it. Throws DamageError. */
  constructor(parts: StoreParts, region: number) {
    const files = (this.files = parts.disk.files);
    const folder = (this.folder = regionFolder(parts.folder, region));
    this.parts = parts;
    if (!files.exists(folder)) createEmptyFolder(files, parts.folder, region);
    // a killed process may have left names that are not durable yet
    files.syncFolder(parts.folder);
    files.syncFolder(folder);
    this.snapshot = readSnapshot(files, folder);
    this.votes = new VoteFile(files, folder);
    this.log = new SegmentLog(parts, folder, this.snapshot?.head.index ?? 0);
    this.removeUnused(/^(temp|snapshot)-/);
    this.measureSnapshot();
  }

  get vote(): Vote {
    return this.votes.vote;
  }

  get firstIndex(): number {
    return this.log.firstIndex;
  }

  get lastIndex(): number {
    return this.log.lastIndex;
  }

  saveVote(vote: Vote): void {
    once(() => this.votes.save(vote));
  }

  append(rounds: readonly Round[], done: Done): void {
    this.log.append(rounds, done);
  }

  read(first: number, last: number, maxBytes: number): Round[] {
    return this.log.read(first, last, maxBytes);
  }

  locate(index: number): { path: string; offset: number } {
    return this.log.locate(index);
  }

  dropAfter(index: number): void {
    once(() => this.log.dropAfter(index));
  }

  resetLog(index: number): void {
    once(() => this.log.reset(index));
  }

  compact(index: number, keepBytes: number): void {
    once(() => this.log.compact(index, keepBytes));
  }

  newSnapshotPath(): string {
    return `${this.folder}/temp-${++this.temporaryFiles}.rdb`;
  }

  adoptSnapshot(from: string, head: SnapshotHead): void {
    const { files, folder } = this;
    const path = snapshotPath(folder, head);
    const nextHead = `${folder}/temp-${HEAD_FILE}`;
    writeSynced(files, nextHead, checkedJson(head));
    files.rename(from, path);
    once(() => {
      files.syncFolder(folder);
      files.rename(nextHead, `${folder}/${HEAD_FILE}`);
      files.syncFolder(folder);
    });
    this.snapshot = { head, path };
    this.removeUnused(/^snapshot-/);
    this.measureSnapshot();
  }

  discard(path: string): void {
    removeQuietly(this.files, path);
  }

  fork(region: number, index: number): void {
    const { parts, snapshot } = this;
    createFolder(this.files, parts.folder, region, (making) => {
      this.log.copyTo(making, index);
      if (snapshot === null) return;
      parts.disk.link(snapshot.path, snapshotPath(making, snapshot.head));
      writeSynced(this.files, `${making}/${HEAD_FILE}`, checkedJson(snapshot.head));
    });
  }

  /** Call it now and then, see `SegmentLog.seal`. */
  seal(): void {
    this.log.seal();
  }

  close(): void {
    this.log.close();
    this.votes.close();
  }

  private removeUnused(names: RegExp): void {
    for (const name of this.files.list(this.folder)) {
      const path = `${this.folder}/${name}`;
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
