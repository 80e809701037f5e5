/** `raft-rescue`: one survivor of a group becomes a new group. The new id keeps the old members away, should they come back. */
import { promisify } from 'node:util';
import type { SettingsStore } from '../../../admin/settings-store.ts';
import { systemFiles } from '../../../env/files.ts';
import { encodeMembers } from '../../../raft/core/members.ts';
import { NOBODY } from '../../../raft/core/raft-types.ts';
import { restoreLog } from '../../../raft/driver/restore-log.ts';
import { type NodeIdentity, newGroupKeys, writeIdentity } from '../../../raft/store/node-identity.ts';
import { RaftStartError } from './group-join.ts';
import { NodeStores } from './node-stores.ts';
import { ownAddress } from './own-address.ts';

/** Returns the identity that counts now. The setting may stay: it names the old group, so it works only once. */
export async function rescueIfWanted(
  folder: string,
  identity: NodeIdentity,
  settings: SettingsStore,
  log: (text: string) => void,
): Promise<NodeIdentity> {
  const from = settings.text('raft-rescue');
  if (from === identity.group.id) {
    // first: the old group must never see the changed logs
    identity = { ...identity, group: { ...identity.group, ...newGroupKeys() }, rescue: { from, isDone: false } };
    writeIdentity(systemFiles, folder, identity);
  }
  const { rescue, group } = identity;
  if (from !== '' && from !== rescue?.from)
    throw new RaftStartError(`raft-rescue names another group than ${group.id}`);
  if (rescue === undefined || rescue.isDone) return identity;
  await dropOtherMembers(folder, identity, settings);
  const rescued = { ...identity, rescue: { ...rescue, isDone: true } };
  writeIdentity(systemFiles, folder, rescued);
  log(`This node has left the group ${rescue.from}. Writes that had not reached it are lost.`);
  return rescued;
}

async function dropOtherMembers(folder: string, identity: NodeIdentity, settings: SettingsStore): Promise<void> {
  const stores = new NodeStores(folder, identity, settings);
  const bytes = encodeMembers({ nodes: [{ id: identity.node, ...ownAddress(settings), isVoter: true }] });
  for (const region of stores.regionNumbers()) {
    const store = stores.open(region);
    const { lastIndex, lastTerm } = restoreLog(store, () => {});
    const term = Math.max(store.vote.term, lastTerm) + 1;
    store.saveVote({ term, votedFor: NOBODY });
    await promisify(store.append.bind(store))([{ index: lastIndex + 1, term, kind: 'members', bytes }]);
    store.close();
  }
}
