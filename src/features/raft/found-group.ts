import { encodeMembers } from './core/members.ts';
import type { Members } from './core/raft-types.ts';
import type { Done, RegionStore } from './region-ports.ts';

/**
 * Makes the empty store of region 0 that of a new group. `snapshotPath` names a synced file with the data that it
 * begins with.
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
