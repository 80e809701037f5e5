/**
 * Runs `skein check --replay` on the files of a Raft member. The fix is a rescue (group-rescue.ts) with new snapshots.
 * Its steps are ordered so that it can be run again after a crash:
 *
 * 1. Back up the files.
 * 2. Assign a new group ID, so that the old members never see the diverged data.
 * 3. Replace each log that contains bad records with a snapshot.
 *
 * The server completes the rescue at its next startup, because only the server knows the member's address.
 */

import { constants, copyFileSync, linkSync, mkdirSync, readdirSync } from 'node:fs';
import { dirname } from 'node:path';
import { DeferredCleanup } from '../../../native-free-shm/sync/deferred-cleanup.ts';
import { DONE } from '../../engine/api/session/verdict.ts';
import { HalfAppliedError } from '../../engine/dispatch/run/record-applier.ts';
import { systemClock } from '../../env/clock.ts';
import { OPEN, systemFiles, withFile } from '../../env/files.ts';
import { randomHex, systemRandom } from '../../env/random.ts';
import { EntryApplier } from '../../features/raft/data/entry-applier.ts';
import { beginsWithKeys, isRegionFilled, isSplitOf, restoreLog } from '../../features/raft/driver/restore-log.ts';
import { shardsOfRegion } from '../../features/raft/region-layout.ts';
import { FileStore, readSnapshot } from '../../features/raft/store/file-store.ts';
import { entriesAfter } from '../../features/raft/store/log-scan.ts';
import {
  type NodeIdentity,
  newGroupKeys,
  RESERVE_FILE,
  readIdentity,
  regionDirectory,
  storedRegions,
  writeIdentity,
} from '../../features/raft/store/node-identity.ts';
import { blockingDisk } from '../../features/raft/store/store-disk.ts';
import { readUsers } from '../../features/raft/users/users-file.ts';
import type { ShardRange } from '../../storage/shard/shard-range.ts';
import { OfflineData } from './offline-data.ts';
import { type Replayed, ReplayRefusedError, replayByTrial, type Trial } from './trial-replay.ts';

const PLAN =
  'It turns this member into a new single-member group without them, and keeps the old files. Writes that had not reached this member are lost too.';

/**
 * Replays all log entries in the member's directory, including entries that may be uncommitted. Throws
 * ReplayRefusedError, and any error that loading can throw at startup.
 */
export function replayMember(directory: string, compresses: boolean): Replayed {
  const member = new MemberFiles(directory);
  const { shards, databases } = member.identity.group;
  return replayByTrial((trial) => {
    const data = new OfflineData({ shards }, databases, compresses);
    data.users = readUsers(systemFiles, directory)?.users.lines ?? [];
    const failing = member.regions.filter((region) => !member.replayRegion(region, data, trial));
    const [lacking] = member.emptyRegions;
    const gap = lacking === undefined ? {} : { gap: `this member lacks the keys of region ${lacking}` };
    return { data, ...gap, skipped: trial.skipped, plan: PLAN, fix: () => member.createNewGroup(failing, data) };
  });
}

class MemberFiles {
  readonly identity: NodeIdentity;
  readonly regions: readonly number[];
  /** The regions replayed so far whose keys this member lacks, because it missed the split that created them. */
  readonly emptyRegions = new Set<number>();
  private readonly directory: string;

  constructor(directory: string) {
    this.directory = directory;
    this.identity = readIdentity(systemFiles, directory)!;
    this.regions = storedRegions(systemFiles, directory);
  }

  /** Returns whether all records of the region could be applied. */
  replayRegion(region: number, data: OfflineData, trial: Trial): boolean {
    const directory = regionDirectory(this.directory, region);
    const shards = this.shardsOf(region);
    const snapshot = readSnapshot(systemFiles, directory);
    const skippedBefore = trial.skipped.length;
    if (snapshot !== null) data.loadRdb(snapshot.path, shards);
    if (!beginsWithKeys(snapshot?.head, region, this.identity.group.shards)) this.emptyRegions.add(region);
    const cleanup = new DeferredCleanup(systemClock.uptimeMs, () => {});
    let location = { path: '', offset: 0 };
    const applier = new EntryApplier(data.executor, ({ offset, message }) =>
      trial.skip(location.path, location.offset + offset, message),
    );
    for (const { entry, path, offset } of entriesAfter(systemFiles, directory, this.identity.salt, snapshot?.head)) {
      if (isSplitOf(entry, region)) this.emptyRegions.delete(region);
      if (entry.kind !== 'data' || trial.skipIfHalfApplied(path, offset)) continue;
      location = { path, offset };
      const bytes = Buffer.from(entry.bytes.buffer, entry.bytes.byteOffset, entry.bytes.length);
      try {
        if (
          applier.prepare(bytes, shards, false, () => true) !== DONE ||
          !applier.apply(bytes, shards, systemClock.wallMs())
        )
          throw new Error('a shard latch is unexpectedly held during offline replay');
        applier.endEntry(cleanup);
        cleanup.work();
      } catch (error) {
        if (!(error instanceof HalfAppliedError)) throw error;
        trial.abandon(path, offset, `all records of log entry ${entry.index}, because of ${error.message}`);
      }
    }
    return trial.skipped.length === skippedBefore;
  }

  /**
   * Turns this member into a new single-member group. The logs of the regions in `failing` are replaced with snapshots
   * of `data`. Returns a message for the operator.
   */
  createNewGroup(failing: readonly number[], data: OfflineData): string {
    const { directory, identity } = this;
    // Back up first, because opening a store can truncate the tail of its log.
    const copy = `${directory}-old-${randomHex(4)}`;
    copyDirectory(directory, copy);
    systemFiles.syncDirectory(dirname(directory));
    const lacking = this.regions.find(
      (region) => !this.withStore(region, (store) => isRegionFilled(store, region, identity.group.shards)),
    );
    if (lacking !== undefined) {
      systemFiles.removeDirectory(copy);
      throw new ReplayRefusedError(`this member lacks the keys of region ${lacking}. Run --fix on another member`);
    }
    const group = { ...identity.group, ...newGroupKeys(systemRandom) };
    // Keep the origin of an earlier rescue, because the server may still be started with raft-rescue set to that
    // group's ID.
    const rescue = { from: identity.rescue?.from ?? identity.group.id, isDone: false };
    writeIdentity(systemFiles, directory, { ...identity, group, rescue });
    for (const region of failing) this.withStore(region, (store) => this.replaceLog(store, region, data));
    return (
      `The old files are in ${copy}. This member is now the group ${group.id}: start it as before. ` +
      'Then add the other members with empty directories and --raft-join.'
    );
  }

  private replaceLog(store: FileStore, region: number, data: OfflineData): void {
    const { lastIndex: index, lastTerm: term, members } = restoreLog(store, () => {});
    const shards = this.shardsOf(region);
    const path = store.newSnapshotPath();
    data.saveRdb(path, shards);
    store.adoptSnapshot(path, { index, term, members, shards });
    // Discard the log. Otherwise new members would receive the old log entries instead of the snapshot.
    store.resetLog(index);
  }

  private shardsOf(region: number): ShardRange {
    return shardsOfRegion(region, this.regions, this.identity.group.shards);
  }

  private withStore<T>(region: number, use: (store: FileStore) => T): T {
    const disk = blockingDisk(systemFiles, linkSync);
    const parts = { disk, directory: this.directory, salt: this.identity.salt, segmentBytes: () => Infinity };
    const store = new FileStore(parts, region);
    try {
      return use(store);
    } finally {
      store.close();
    }
  }
}

/**
 * Copies a directory recursively and syncs the copy. The copy has mode 0700, because it contains the group's secret.
 */
function copyDirectory(from: string, to: string): void {
  mkdirSync(to, { mode: 0o700 });
  for (const entry of readdirSync(from, { withFileTypes: true })) {
    if (entry.name === RESERVE_FILE) continue;
    const [source, target] = [`${from}/${entry.name}`, `${to}/${entry.name}`];
    if (entry.isDirectory()) {
      copyDirectory(source, target);
      continue;
    }
    copyFileSync(source, target, constants.COPYFILE_FICLONE);
    withFile(systemFiles, target, OPEN.update, (fd) => systemFiles.syncData(fd));
  }
  systemFiles.syncDirectory(to);
}
