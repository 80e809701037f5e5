/** An array-based log store. It also checks that the driver keeps its side of the contract. */
import { sizeOfEntry } from '../../../src/features/raft/core/raft-log.ts';
import { type LogEntry, NOBODY, type SnapshotHead, type Vote } from '../../../src/features/raft/core/raft-types.ts';
import type { DiskState, Done, RegionStore, StoredSnapshot } from '../../../src/features/raft/region-ports.ts';
import type { SimulatedProcess } from './simulated-process.ts';
import { type Disk, diskError } from './simulation-parts.ts';

export class ModelDisk implements Disk {
  state: DiskState = 'ok';
  readonly stores = new Map<number, ModelStore>();
  readonly files = new Map<string, Buffer>();
  names = 0;

  regions(): number[] {
    return [...this.stores.keys()];
  }

  open(region: number, process: SimulatedProcess): RegionStore {
    process.diskStep();
    if (this.state !== 'ok' && !this.stores.has(region)) throw diskError(this.state);
    const store = this.stores.get(region) ?? new ModelStore(this, process);
    store.process = process;
    this.stores.set(region, store);
    return store;
  }

  readFile(path: string): Buffer {
    const file = this.files.get(path);
    if (!file) throw new Error(`${path} does not exist`);
    return file;
  }

  writeFile(path: string, bytes: Buffer): void {
    if (this.state !== 'ok') throw diskError(this.state);
    this.files.set(path, bytes);
  }

  afterCrash({ time }: SimulatedProcess): Disk {
    const disk = new ModelDisk();
    for (const [region, store] of this.stores) {
      const copy = store.copyTo(disk, region, store.lastIndex);
      copy.vote = store.vote;
      copy.entries.push(...store.unsynced.slice(0, time.below(store.unsynced.length + 1)));
    }
    return disk;
  }
}

class ModelStore implements RegionStore {
  vote: Vote = { term: 0, votedFor: NOBODY };
  snapshot: StoredSnapshot | null = null;
  firstIndex = 1;
  entries: LogEntry[] = [];
  unsynced: readonly LogEntry[] = [];
  process: SimulatedProcess;
  private readonly disk: ModelDisk;

  constructor(disk: ModelDisk, process: SimulatedProcess) {
    this.disk = disk;
    this.process = process;
  }

  get lastIndex(): number {
    return this.firstIndex + this.entries.length - 1;
  }

  saveVote(vote: Vote): void {
    this.process.diskStep();
    if (this.disk.state !== 'ok') throw diskError(this.disk.state);
    this.vote = vote;
  }

  append(entries: readonly LogEntry[], done: Done): void {
    this.require(this.unsynced.length === 0 && entries[0].index === this.lastIndex + 1, 'an append out of turn');
    this.unsynced = entries;
    this.process.diskStep();
    this.process.work(this.process.group.conditions.syncMs, () => {
      this.unsynced = [];
      if (this.disk.state !== 'ok') return done(diskError(this.disk.state));
      this.entries.push(...entries);
      done(null);
    });
  }

  read(first: number, last: number, maxBytes: number): LogEntry[] {
    this.require(this.firstIndex <= first && first <= last && last <= this.lastIndex, 'a read outside of the log');
    let end = first;
    for (let bytes = 0; end <= last && bytes < maxBytes; end++)
      bytes += sizeOfEntry(this.entries[end - this.firstIndex]);
    return this.entries.slice(first - this.firstIndex, end - this.firstIndex);
  }

  locate(index: number): { path: string; offset: number } {
    this.require(this.firstIndex <= index && index <= this.lastIndex, 'a place outside of the log');
    return { path: 'log', offset: index };
  }

  dropAfter(index: number): void {
    this.beginChange(false);
    this.entries.length = index + 1 - this.firstIndex;
  }

  resetLog(index: number): void {
    this.beginChange(false);
    this.entries = [];
    this.firstIndex = index + 1;
  }

  compact(index: number, keepBytes: number): void {
    this.beginChange(false);
    let count = index + 1 - this.firstIndex;
    for (let kept = 0; count > 0 && kept < keepBytes; count--) kept += sizeOfEntry(this.entries[count - 1]);
    this.entries.splice(0, count);
    this.firstIndex += count;
  }

  newSnapshotPath(): string {
    return `snapshot-${++this.disk.names}`;
  }

  adoptSnapshot(path: string, head: SnapshotHead): void {
    this.beginChange(true);
    this.require(this.disk.files.has(path), 'a snapshot without a file');
    if (this.snapshot) this.discard(this.snapshot.path);
    this.snapshot = { head, path };
  }

  discard(path: string): void {
    this.disk.files.delete(path);
  }

  fork(region: number, index: number): void {
    this.beginChange(true);
    this.require(index <= this.lastIndex && !this.disk.stores.has(region), 'a fork out of turn');
    this.copyTo(this.disk, region, index);
  }

  copyTo(disk: ModelDisk, region: number, index: number): ModelStore {
    const copy = new ModelStore(disk, this.process);
    copy.firstIndex = this.firstIndex;
    copy.entries = this.entries.slice(0, index + 1 - this.firstIndex);
    if (this.snapshot) {
      copy.snapshot = { head: this.snapshot.head, path: copy.newSnapshotPath() };
      disk.files.set(copy.snapshot.path, this.disk.readFile(this.snapshot.path));
    }
    disk.stores.set(region, copy);
    return copy;
  }

  private beginChange(needsSpace: boolean): void {
    const { state } = this.disk;
    this.require(this.unsynced.length === 0, 'a change during an append');
    this.process.diskStep();
    if (state === 'failed' || (state === 'full' && needsSpace)) throw diskError(state);
  }

  private require(holds: boolean, what: string): void {
    if (!holds) this.process.violation(new Error(what));
  }
}
