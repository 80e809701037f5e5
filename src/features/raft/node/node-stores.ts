/** The stores of all regions of a node, and their limits as derived from the settings. */
import { promisify } from 'node:util';
import type { SettingsStore } from '../../../config/settings-store.ts';
import type { Host } from '../../../env/host.ts';
import type { DiskWaits } from '../../../storage/journal/disk-waits.ts';
import { FEATURE_THRESHOLDS } from '../../thresholds.ts';
import type { Members } from '../core/raft-types.ts';
import { foundGroup } from '../found-group.ts';
import type { OnSlice } from '../long-work.ts';
import type { RegionLimits } from '../region-ports.ts';
import { FileStore, type StoreDeps } from '../store/file-store.ts';
import { type NodeIdentity, storedRegions, writeIdentity } from '../store/node-identity.ts';
import { ThreadDisk } from './thread-disk.ts';

/**
 * The log between two snapshots is split into at least this many segments, because disk space is freed only in whole
 * segments.
 */
const SEGMENTS_PER_SNAPSHOT = 4;

/**
 * Opens the stores of a node, and recomputes their limits on each use. `seal` and the sizes cover only the stores
 * returned by `open`.
 */
export class NodeStores implements StoreDeps, RegionLimits {
  readonly disk: ThreadDisk;
  readonly directory: string;
  readonly salt: number;
  isSpaceLow = (): boolean => false;
  onSlice: OnSlice;
  private readonly identity: NodeIdentity;
  private readonly settings: SettingsStore;
  private readonly stores: FileStore[] = [];

  constructor(
    host: Host,
    directory: string,
    identity: NodeIdentity,
    settings: SettingsStore,
    waits: DiskWaits | null = null,
  ) {
    this.disk = new ThreadDisk(host, waits);
    this.directory = directory;
    this.salt = identity.salt;
    this.identity = identity;
    this.settings = settings;
  }

  /** Writes the files of a new group. `data` is the path of an RDB file with the initial keys, or null. */
  async found(members: Members, data: string | null): Promise<void> {
    const { group } = this.identity;
    const store = new FileStore(this, 0);
    await promisify(foundGroup)(store, members, group.shards, data);
    store.close();
    writeIdentity(this.disk.files, this.directory, this.identity);
  }

  regionNumbers(): number[] {
    return storedRegions(this.disk.files, this.directory);
  }

  open(region: number): FileStore {
    const store = new FileStore(this, region);
    this.stores.push(store);
    return store;
  }

  seal(): void {
    for (const store of this.stores) store.seal();
  }

  segmentBytes(): number {
    const max = this.isSpaceLow() ? FEATURE_THRESHOLDS.raftSmallSegmentBytes : FEATURE_THRESHOLDS.raftSegmentBytes;
    return Math.min(Math.ceil(this.snapshotAfterBytes / SEGMENTS_PER_SNAPSHOT), max);
  }

  /** The size of all snapshots, and of the logs after them. */
  get dataBytes(): number {
    return this.stores.reduce((sum, store) => sum + store.dataBytes, 0);
  }

  /**
   * The log growth that triggers a snapshot. It is at least the size of the largest snapshot, so snapshots at most
   * double the bytes written.
   */
  get snapshotAfterBytes(): number {
    let bytes = this.settings.number('raft-snapshot-after');
    for (const store of this.stores) bytes = Math.max(bytes, store.snapshotBytes);
    return bytes;
  }

  get logKeepBytes(): number {
    return this.settings.number('raft-log-keep');
  }
}
