/**
 * `raft-rescue`: turns one surviving member into a new single-node group. The new group id locks out the old members if
 * they return.
 */
import { promisify } from 'node:util';
import type { SettingsStore } from '../../../config/settings-store.ts';
import type { Host } from '../../../env/host.ts';
import { encodeMembers } from '../core/members.ts';
import type { RaftLog } from '../core/raft-log.ts';
import { NOBODY } from '../core/raft-types.ts';
import { isRegionFilled, restoreLog } from '../driver/restore-log.ts';
import { childOfSplit } from '../region-layout.ts';
import type { RegionStore } from '../region-ports.ts';
import { type NodeIdentity, newGroupKeys, writeIdentity } from '../store/node-identity.ts';
import { RaftStartError } from './group-join.ts';
import { NodeStores } from './node-stores.ts';
import { ownAddress } from './own-address.ts';

/**
 * Performs `raft-rescue` if it is set, and returns the resulting identity. The setting may stay in the configuration:
 * it names the old group, so it takes effect only once.
 */
export async function rescueIfWanted(
  host: Host,
  directory: string,
  identity: NodeIdentity,
  settings: SettingsStore,
  log: (text: string) => void,
): Promise<NodeIdentity> {
  const from = settings.text('raft-rescue');
  if (from === identity.group.id) {
    checkRegions(new NodeStores(host, directory, identity, settings), identity.group.shards);
    // Write the new identity first, because the old group must never see the modified logs.
    identity = {
      ...identity,
      group: { ...identity.group, ...newGroupKeys(host.random) },
      rescue: { from, isDone: false },
    };
    writeIdentity(host.files, directory, identity);
  }
  const { rescue, group } = identity;
  if (from !== '' && from !== rescue?.from)
    throw new RaftStartError(`raft-rescue names another group than ${group.id}`);
  if (rescue === undefined || rescue.isDone) return identity;
  await dropOtherMembers(host, directory, identity, settings);
  const rescued = { ...identity, rescue: { ...rescue, isDone: true } };
  writeIdentity(host.files, directory, rescued);
  log(`This node has left the group ${rescue.from}. Writes that had not reached it are lost.`);
  return rescued;
}

/**
 * Reads the log, and returns its last index, last term and membership. `splits` maps the number of each region created
 * after the snapshot to the index of its split entry.
 */
function readLog(
  store: RegionStore,
): Pick<RaftLog, 'lastIndex' | 'lastTerm' | 'members'> & { splits: Map<number, number> } {
  const splits = new Map<number, number>();
  const { lastIndex, lastTerm, members } = restoreLog(store, (entry) => {
    if (entry.kind === 'split') splits.set(childOfSplit(entry), entry.index);
  });
  return { lastIndex, lastTerm, members, splits };
}

function checkRegions(stores: NodeStores, shardCount: number): void {
  for (const region of stores.regionNumbers().slice(1)) {
    const store = stores.open(region);
    const isFilled = isRegionFilled(store, region, shardCount);
    store.close();
    if (!isFilled)
      throw new RaftStartError(`This member lacks the keys of region ${region}. Use raft-rescue on another member.`);
  }
}

async function dropOtherMembers(
  host: Host,
  directory: string,
  identity: NodeIdentity,
  settings: SettingsStore,
): Promise<void> {
  const stores = new NodeStores(host, directory, identity, settings);
  const nodes = [{ id: identity.node, ...ownAddress(settings), isVoter: true }];
  const regions = stores.regionNumbers();
  for (const region of regions) {
    const store = stores.open(region);
    const { lastIndex, lastTerm, members, splits } = readLog(store);
    const bytes = encodeMembers({ ...members, nodes });
    // Execute pending splits now: a region that split off after the rescue would inherit the old membership and never
    // elect a leader.
    for (const [child, index] of splits) {
      if (regions.includes(child)) continue;
      store.fork(child, index);
      regions.push(child);
    }
    const term = Math.max(store.vote.term, lastTerm) + 1;
    store.saveVote({ term, votedFor: NOBODY });
    await promisify(store.append.bind(store))([{ index: lastIndex + 1, term, kind: 'members', bytes }]);
    store.close();
  }
}
