import { FEATURE_THRESHOLDS } from '../../thresholds.ts';
import { RaftLog } from '../core/raft-log.ts';
import type { LogEntry, LogPosition, SnapshotHead } from '../core/raft-types.ts';
import { childOfSplit, firstShardOf } from '../region-layout.ts';
import type { RegionStore } from '../region-ports.ts';

/** Builds the RaftLog by reading the stored log once, and calls `visit` for each log entry after the snapshot. */
export function restoreLog(store: RegionStore, visit: (entry: LogEntry) => void): RaftLog {
  const log = new RaftLog(store);
  const head = store.snapshot?.head;
  const snapshotIndex = head?.index ?? 0;
  if (store.firstIndex > snapshotIndex + 1)
    throw new Error(`The Raft log lacks the log entries ${snapshotIndex + 1} to ${store.firstIndex - 1}`);
  if (head) {
    // Discard a log that does not match the snapshot: a crash may have interrupted the snapshot's installation.
    if (!continues(store, head)) store.resetLog(head.index);
    log.reset(head, store.firstIndex > head.index ? head : positionAt(store, store.firstIndex));
  }
  while (log.lastIndex < store.lastIndex) {
    for (const entry of store.read(log.lastIndex + 1, store.lastIndex, FEATURE_THRESHOLDS.raftRestoreBytes)) {
      log.restore(entry);
      if (entry.index > snapshotIndex) visit(entry);
    }
  }
  return log;
}

/**
 * Returns false for a region that was created empty because this node missed its split. The node cannot lead that
 * region until another node has sent it the data.
 */
export function isRegionFilled(store: RegionStore, region: number, shardCount: number): boolean {
  if (beginsWithKeys(store.snapshot?.head, region, shardCount)) return true;
  let hasSplit = false;
  restoreLog(store, (entry) => {
    hasSplit ||= isSplitOf(entry, region);
  });
  return hasSplit;
}

/**
 * Returns true if the region's keys come from the snapshot `head`, or if it is region 0, which needs no snapshot.
 * Otherwise the region gets its keys from the inherited log up to its split entry.
 */
export function beginsWithKeys(head: SnapshotHead | undefined, region: number, shardCount: number): boolean {
  return region === 0 || head?.shards.first === firstShardOf(region, shardCount);
}

/** Returns true if the log entry creates this region. */
export function isSplitOf(entry: LogEntry, region: number): boolean {
  return entry.kind === 'split' && childOfSplit(entry) === region;
}

function continues(store: RegionStore, head: SnapshotHead): boolean {
  if (store.firstIndex === head.index + 1) return true;
  return store.lastIndex >= head.index && positionAt(store, head.index).term === head.term;
}

function positionAt(store: RegionStore, index: number): LogPosition {
  return store.read(index, index, 1)[0];
}
