import { encodeMembers } from './core/members.ts';
import type { Members } from './core/raft-types.ts';
import type { Done, RegionStore } from './region-ports.ts';

/**
 * Bootstraps a new group in the empty store of region 0. `snapshotPath` names a synced file with the initial data, or
 * is null to start empty.
 */
export function foundGroup(
  store: RegionStore,
  members: Members,
  shardCount: number,
  snapshotPath: string | null,
  done: Done,
): void {
  if (snapshotPath === null)
    return store.append([{ index: 1, term: 1, kind: 'members', bytes: encodeMembers(members) }], done);
  try {
    store.adoptSnapshot(snapshotPath, { index: 1, term: 1, members, shards: { first: 0, end: shardCount } });
    store.resetLog(1);
  } catch (error) {
    return done(error as Error);
  }
  done(null);
}
