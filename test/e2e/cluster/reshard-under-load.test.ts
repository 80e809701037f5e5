/**
 * Slots move while clients race on their keys.
 *
 *   npm run test:long -- cluster-reshard        1,000 slots in each test
 */
import { afterAll, beforeAll, expect, onTestFailed, onTestFinished, test } from 'vitest';
import { describeWith } from '../../support/describe-with.ts';
import { seedOf } from '../../support/property-seed.ts';
import { STOCK, serverUnderTest } from '../../support/server-command.ts';
import { ServerGroup } from '../../support/server-process.ts';
import { haveSameDigest } from '../replication/info-waits.ts';
import { CheckedLoad } from './checked-load.ts';
import { tagOfSlot } from './routing-client.ts';
import { TestCluster } from './test-cluster.ts';

const SEED = seedOf('RESHARD_SEED');
const MOVED_SLOTS = Number(process.env['RESHARD_SLOTS'] ?? 30);
const SLOTS_AT_ONCE = 10;
const TESTED = serverUnderTest();
const servers = new ServerGroup();
let cluster: TestCluster;

function startLoad(slot: number): CheckedLoad {
  const load = new CheckedLoad(cluster, [slot], SEED);
  const replay = `RESHARD_SEED=${SEED} RESHARD_SLOTS=${MOVED_SLOTS} npx vitest run test/e2e/cluster/reshard-under-load`;
  onTestFailed(() => void process.stderr.write(`${cluster.logs()}\nreplay: ${replay}\n`));
  onTestFinished(() => load.stop());
  return load;
}

async function verify(load: CheckedLoad): Promise<void> {
  await cluster.settled();
  await load.verify();
  for (const [i, replica] of cluster.nodes.slice(3).entries())
    await cluster.until('the replica has the same data', () => haveSameDigest(cluster.nodes[i].client, replica.client));
  if (process.env['RESHARD_SLOTS']) process.stdout.write(`${load.answered} commands, ${JSON.stringify(load.counts)}\n`);
}

describeWith(['redis-server'], 'a reshard under load', () => {
  beforeAll(async () => {
    cluster = await TestCluster.start(servers, {
      masters: [TESTED, TESTED, STOCK],
      replicas: [STOCK, TESTED],
      skeinOptions: { workers: 2, shards: 4 },
    });
  });
  afterAll(() => servers.removeAll());

  test.each([
    ['Skein to Skein', 0, 1],
    ['Skein to Redis', 6000, 2],
    ['Redis to Skein', 12_000, 0],
  ])('loses no write when slots move key by key, %s', async (_, first, target) => {
    const source = await cluster.ownerOf(first);
    const load = startLoad(first);
    for (let slot = first; slot < first + MOVED_SLOTS; slot++) {
      load.slots = [slot];
      await load.progress(20);
      await cluster.moveSlot(slot, source, cluster.nodes[target]);
      await load.progress(10);
      expect(await source.must('CLUSTER', 'COUNTKEYSINSLOT', slot)).toBe(0);
    }
    await verify(load);
    expect(['ASK', 'MOVED', 'TRYAGAIN']).toEqual(expect.arrayContaining(Object.keys(load.counts)));
    expect(load.counts['ASK']).toBeGreaterThan(0);
  });

  test.runIf(TESTED.kind === 'skein')('loses no write and sends only MOVED when slots move atomically', async () => {
    const load = startLoad(2000);
    for (let first = 2000; first < 2000 + MOVED_SLOTS; first += SLOTS_AT_ONCE) {
      load.slots = Array.from({ length: SLOTS_AT_ONCE }, (_, i) => first + i);
      await load.progress(200);
      await cluster.moveAtomically(first, first + SLOTS_AT_ONCE - 1, cluster.nodes[0], cluster.nodes[1]);
      await load.progress(100);
    }
    await verify(load);
    expect(Object.keys(load.counts)).toEqual(['MOVED']);
  });

  test.each([
    ['a lost write', 4000, ['LPOP', 'list'], /has lost/],
    ['a repeated write', 4001, ['RPUSH', 'list', 0], /twice/],
    ['a wrong value', 4002, ['SET', 'a', 'stale'], /not linearizable/],
  ])('the checker detects %s', async (_, slot, [name, key, ...rest], finding) => {
    const load = startLoad(slot);
    await load.progress(100);
    await load.stop();
    await cluster.nodes[0].must(name, tagOfSlot(slot) + key, ...rest);
    await expect(load.verify()).rejects.toThrow(finding);
  });
});
