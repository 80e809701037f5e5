/** Tests CLUSTERSCAN, CLUSTER FLUSHSLOT and hash field expiry in a group whose two regions have different leaders. */
import { afterAll, beforeAll, expect, test } from 'vitest';
import { type Reply, ReplyError } from '../../support/reply-reader.ts';
import type { Command } from '../../support/resp-client.ts';
import { scanCluster, slotOfKey } from '../cluster/routing-client.ts';
import { ClientGroup, PATIENT } from './client-group.ts';
import { ask, raftInfo } from './raft-group.ts';
import { untilSameData } from './same-data.ts';

/** These keys hash to the upper and the lower half of the slot range, so they are in different regions. */
const KEYS = ['a', 'b'];

const group = new ClientGroup();
beforeAll(async () => {
  const [node] = await group.start(2, { ...PATIENT, shards: 4, 'raft-regions': 2, 'raft-redirect': 'moved' });
  await group.until('two leaders', async () => {
    const info = await raftInfo(node);
    const ids = [0, 1].map((region) => /leader_id=([1-9]\d*)/.exec(info[`raft_region${region}`] ?? '')?.[1]);
    return !ids.includes(undefined) && ids[0] !== ids[1];
  });
});
afterAll(() => group.removeAll());

/** Sends a command to the first member, and follows MOVED. */
async function call(...command: Command): Promise<Reply> {
  for (let node = group.nodes[0]; ;) {
    const reply = await ask(node, ...command);
    if (!(reply instanceof ReplyError && reply.message.startsWith('MOVED'))) return reply;
    node = group.nodes.find(({ port }) => reply.message.endsWith(`:${port}`))!;
  }
}

test('FLUSHSLOT runs at the leader of its slot, whichever member gets it', async () => {
  for (const node of group.nodes) {
    for (const key of KEYS) {
      for (const one of KEYS) expect(await call('SET', one, 1)).toBe('OK');
      expect(await scanCluster(call)).toEqual(KEYS);
      expect(await ask(node, 'CLUSTER', 'FLUSHSLOT', slotOfKey(key))).toBe('OK');
      expect(await scanCluster(call)).toEqual(KEYS.filter((one) => one !== key));
      await untilSameData(group);
    }
  }
});

test('only the leader deletes an expired hash field when a read accesses it', async () => {
  for (const node of group.nodes) await ask(node, 'DEBUG', 'SET-ACTIVE-EXPIRE', 0);
  const removed = async () => {
    const infos = await Promise.all(group.nodes.map((node) => ask(node, 'INFO', 'stats')));
    return infos.map((info) => Number(/expired_subkeys:(\d+)/.exec(String(info))![1]));
  };
  for (const key of KEYS) expect(await call('HSETEX', `{${key}}h`, 'PX', 200, 'FIELDS', 1, 'f', 1)).toBe(1);
  for (const node of group.nodes) {
    const client = await group.connect(node);
    await client.must('CLIENT', 'CONSISTENCY', 'STALE', 600_000);
    for (const key of KEYS) await group.until('the expiry', async () => (await client.call('HLEN', `{${key}}h`)) === 0);
  }
  expect(await removed()).toEqual([1, 1]);
  await untilSameData(group);
});
