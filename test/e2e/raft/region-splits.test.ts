/** Real processes split their regions while a client writes. */
import { afterEach, expect, test } from 'vitest';
import { NotedWrites } from './noted-writes.ts';
import { ask, RaftGroup, raftInfo } from './raft-group.ts';

const group = new RaftGroup();
afterEach(() => group.removeAll());

const untilFourRegions = () =>
  group.until('four regions', async () =>
    (await Promise.all(group.running.map(raftInfo))).every((info) => info['raft_regions'] === '4'),
  );

test('a node that was down learns of splits from a snapshot, and splits survive a kill of all nodes', async () => {
  const writes = new NotedWrites(group);
  const [first, second, third] = await group.start(3, { shards: 4, 'raft-log-keep': 0 });
  await writes.write(first, 20);
  await third.kill();
  for (const node of [first, second]) expect(await ask(node, 'CONFIG', 'SET', 'raft-regions', 4)).toBe('OK');
  await Promise.all([writes.write(first, 100), untilFourRegions()]);
  for (const node of [first, second]) {
    await group.until('a snapshot', async () => {
      if ((await raftInfo(node))['raft_snapshot_index'] !== '0') return true;
      await ask(node, 'BGREWRITEAOF');
      return false;
    });
  }
  const returned = await group.restart(third);
  await untilFourRegions();
  await writes.untilAt();
  expect(returned.log()).toContain("region 0: installed the leader's snapshot");

  await Promise.all(group.nodes.map((node) => node.kill()));
  await Promise.all(group.nodes.map((node) => group.restart(node)));
  await untilFourRegions();
  await writes.write(group.nodes[2], 20);
  await writes.untilAt();
});
