/**
 * Tests CLUSTER MIGRATESLOTS over a link that drops all traffic at each step, and over TLS. The tests run in order,
 * each with its own slot.
 */
import { randomBytes } from 'node:crypto';
import { afterAll, beforeAll, describe, expect, onTestFinished, test } from 'vitest';
import { SKEIN } from '../../support/server-command.ts';
import { freePort, ServerGroup } from '../../support/server-process.ts';
import { FILES, tlsOptions } from '../../support/tls-server.ts';
import { type ClusterNode, HOST } from './cluster-node.ts';
import { announce, begin, fillSlot, migrate, migrationsOf, reach, StepProxy, untilKeys } from './slot-moves.ts';
import { TestCluster } from './test-cluster.ts';

const LONG_TIMEOUTS = ['cluster-node-timeout', 600_000, 'repl-timeout', 600];
const servers = new ServerGroup();
afterAll(() => servers.removeAll());

describe('a link that drops all traffic', () => {
  const proxy = new StepProxy();
  let cluster: TestCluster;
  let source: ClusterNode;
  let target: ClusterNode;
  let slot = 0;
  let keys: string[];

  beforeAll(async () => {
    cluster = await TestCluster.start(servers, { masters: [SKEIN, SKEIN] });
    [source, target] = cluster.nodes;
    await announce(cluster, target, await proxy.listen(target.port));
    return () => proxy.close();
  });

  /**
   * Starts migrating a new slot and holds the migration at `step`, once the source's state matches `state` if given.
   * `seconds` becomes the source's repl-timeout. If an earlier step times out on a busy machine, the migration is
   * restarted.
   */
  async function moveUpTo(step: string, seconds: number, state?: RegExp) {
    proxy.heal();
    for (const node of cluster.nodes) await node.must('CONFIG', 'SET', ...LONG_TIMEOUTS);
    await source.must('CONFIG', 'SET', 'repl-timeout', seconds);
    keys = await fillSlot(source, ++slot);
    for (let next = proxy.hold(step); ;) {
      await migrate(source, target, slot);
      const ended = reach(cluster, source).then(() => null);
      for (let held = await Promise.race([next, ended]); held !== null; held = await Promise.race([next, ended])) {
        if (state === undefined || state.test(String((await migrationsOf(source))[0]['state']))) return held;
        next = proxy.hold(step);
        held.pass();
      }
    }
  }

  async function expectOwner(owner: ClusterNode): Promise<void> {
    await cluster.settled();
    expect(await owner.must('MGET', ...keys)).toEqual(keys);
    for (const node of cluster.nodes) await untilKeys(cluster, node, slot, node === owner ? keys.length : 0);
  }

  test.each([
    ['BEGIN', /connecting/],
    ['DATA', /snapshot/],
    ['SYNC', /replicating/],
    ['SYNC', /failover-paused/],
  ])('at %s in %s: both nodes abort, and the source keeps serving the slot', async (step, state) => {
    await moveUpTo(step, 1, state);
    proxy.partition();
    await target.must('CONFIG', 'SET', 'repl-timeout', 1);
    expect(await source.must('SET', keys[0], keys[0])).toBe('OK');
    expect(await reach(cluster, source)).toMatch(/^failed .*timeout/);
    await expectOwner(source);
  });

  test('at TAKE: the source holds writes until the target is reachable, and a late TAKE is rejected', async () => {
    const held = await moveUpTo('TAKE', 1);
    proxy.partition();
    const write = await begin(cluster, source, 'SET', keys[0], keys[0]);
    const hasAskedTwice = cluster.until('a question has timed out, too', () => proxy.lostConnections > 1);
    expect(await Promise.race([write.reply, hasAskedTwice])).toBeUndefined();
    proxy.heal();
    expect(await write.reply).toBe('OK');
    expect(await reach(cluster, source)).toMatch(/^failed .*timeout/);
    held.pass();
    expect(await reach(cluster, target)).toBe('failed The source has aborted the migration');
    await expectOwner(source);
  });

  test('at OUTCOME: the source asks again after the node timeout, not after repl-timeout', async () => {
    const held = await moveUpTo('TAKE', 600);
    await source.must('CONFIG', 'SET', 'cluster-node-timeout', 5000);
    proxy.partition();
    held.cutSource();
    await cluster.until('the source asks', () => proxy.lostConnections > 0);
    proxy.heal();
    await expectOwner(source);
  });

  test('after TAKE: the bus decides the owner, and the target serves after the node timeout', async () => {
    const held = await moveUpTo('TAKE', 1);
    proxy.partition();
    const write = await begin(cluster, source, 'SET', keys[0], 'lost');
    held.pass();
    expect(await write.reply).toMatchObject({ message: expect.stringMatching(/^MOVED/) });
    await target.must('CONFIG', 'SET', 'cluster-node-timeout', 1000);
    expect(await reach(cluster, target)).toBe('success');
    await target.must('CONFIG', 'SET', ...LONG_TIMEOUTS);
    expect(await reach(cluster, source)).toBe('success');
    await expectOwner(target);
  });

  test('after TAKE, with the bus down too: the target rejects writes, because its claim may lose', async () => {
    const held = await moveUpTo('TAKE', 600);
    // Right after a pong, the target takes longest to notice that the source is unreachable.
    const lastPong = async () =>
      String(await target.must('CLUSTER', 'NODES')).match(`${source.id}(?: \\S+){4} (\\d+)`)![1];
    const before = await lastPong();
    await cluster.until('the next pong', async () => (await lastPong()) !== before);
    source.server.signal('SIGSTOP');
    onTestFinished(() => source.server.signal('SIGCONT'));
    held.pass();
    expect(await held.reply()).toBe('+OK\r\n');
    await target.must('CONFIG', 'SET', 'cluster-node-timeout', 2000);
    expect(await target.call('SET', keys[0], 'lost')).toMatchObject({ message: expect.stringMatching(/^CLUSTERDOWN/) });
    source.server.signal('SIGCONT');
    expect(await reach(cluster, source)).toBe('success');
    await expectOwner(target);
  });
});

test('with tls-cluster the keys go to the TLS port, and the source needs a certificate', async () => {
  const cluster = new TestCluster(servers, { options: { 'tls-cluster': 'yes', 'cluster-node-timeout': 600_000 } });
  const portsOf = async () => ({ ...(await tlsOptions()), 'cluster-port': await freePort() });
  const ports = [await portsOf(), await portsOf()];
  const [[source], [target]] = await Promise.all(ports.map((options) => cluster.startNodes([SKEIN], { options })));
  await source.must('CLUSTER', 'SET-CONFIG-EPOCH', 1);
  await source.must('CLUSTER', 'ADDSLOTSRANGE', 0, 16_383);
  await source.must('CLUSTER', 'MEET', HOST, ports[1]['tls-port'], ports[1]['cluster-port']);
  await cluster.settled();
  const keys = await fillSlot(source, 1);
  const long = randomBytes(1_500_000).toString('hex');
  await source.must('SET', keys[0], long);
  const useCertificate = ({ cert, key }: typeof FILES.client) =>
    source.must('CONFIG', 'SET', 'tls-client-cert-file', cert, 'tls-client-key-file', key);

  await useCertificate(FILES.stranger);
  await migrate(source, target, 1);
  expect(await reach(cluster, source)).toMatch(/^failed (Connection lost|Unable to connect) to target/);
  await useCertificate(FILES.client);
  await migrate(source, target, 1);
  expect(await reach(cluster, source)).toBe('success');
  expect(await target.must('MGET', ...keys)).toEqual([long, ...keys.slice(1)]);
});
