/** Tests several regions with real processes: splits, membership in all regions, and leader placement. */
import { afterEach, test } from 'vitest';
import type { ServerProcess } from '../../support/server-process.ts';
import { NotedWrites } from './noted-writes.ts';
import { ask, RaftGroup, raftInfo } from './raft-group.ts';

const group = new RaftGroup();
afterEach(() => group.removeAll());

/** Returns how many regions of the node show `text` in INFO raft. */
async function regionsWith(node: ServerProcess, text: string): Promise<number> {
  const fields = Object.entries(await raftInfo(node));
  return fields.filter(([name, value]) => /^raft_region\d/.test(name) && value.includes(text)).length;
}

/**
 * Waits until the number of regions that show `text` matches `counts`, which contains one count per running node, in
 * ascending order.
 */
function untilRegions(text: string, counts: number[]): Promise<void> {
  return group.until(`${counts} regions with ${text}`, async () => {
    const found = await Promise.all(group.running.map((node) => regionsWith(node, text)));
    return found.sort().join() === counts.join();
  });
}

const setAll = (name: string, value: string | number) =>
  Promise.all(group.running.map((node) => ask(node, 'CONFIG', 'SET', name, value)));

test('regions split under writes, reach new members as snapshots, and spread or colocate their leaders', async () => {
  const writes = new NotedWrites(group);
  const [first, second, third] = await group.start(3, { shards: 4, 'raft-regions': 2, 'raft-log-keep': 0 });
  await untilRegions('voters=3', [2, 2, 2]);
  await writes.write(second, 20);
  await third.kill();
  await Promise.all([writes.write(second, 100), setAll('raft-regions', 3)]);
  await untilRegions('voters=3', [3, 3]);
  for (const node of group.running) await ask(node, 'BGREWRITEAOF');
  await untilRegions('snapshot_index=0', [0, 0]);
  await Promise.all([group.restart(third), group.add()]);
  await untilRegions('voters=4', [3, 3, 3, 3]);

  const id = (await raftInfo(first))['raft_node_id'];
  await first.kill();
  await group.forget(second, id);
  await untilRegions('voters=3', [3, 3, 3]);
  await setAll('raft-redirect', 'moved');
  await untilRegions('role=leader', [1, 1, 1]);
  await setAll('raft-redirect', 'proxy');
  await untilRegions('role=leader', [0, 0, 3]);
  await writes.write(second, 20);

  const members = group.running;
  await Promise.all(members.map((node) => node.kill()));
  await Promise.all(members.map((node) => group.restart(node)));
  await writes.untilAt();
});
