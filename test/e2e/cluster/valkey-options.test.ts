/** The cluster options that come from Valkey. The cases that do not depend on the server also run on Valkey 9.1. */
import { afterEach, describe, expect, test } from 'vitest';
import { ReplyError } from '../../support/reply-reader.ts';
import { frame } from '../../support/resp-client.ts';
import { referenceServer, type ServerCommand, SKEIN, STOCK } from '../../support/server-command.ts';
import { ServerGroup } from '../../support/server-process.ts';
import type { ClusterNode } from './cluster-node.ts';
import { TestCluster } from './test-cluster.ts';

const VALKEY = referenceServer('valkey-9.1');
const REFUSED = new ReplyError('ERR Errors trying to SHUTDOWN. Check logs.');
const NO_REPLICAS = new ReplyError('NOREPLICAS Not enough good replicas to write.');
const SLOT_OF_B = 3300;
const servers = new ServerGroup();
afterEach(() => servers.removeAll());

/** Starts three masters, and replicas of the first, which stores the key b. */
async function start(command: ServerCommand, ...ofReplicas: ServerCommand[]) {
  const others = command === SKEIN ? STOCK : command;
  const cluster = await TestCluster.start(servers, {
    masters: [command, others, others],
    options: { 'repl-diskless-sync-delay': 0, 'cluster-allow-replica-migration': 'no' },
    skeinOptions: { appendonly: 'yes' },
  });
  const [master, other] = cluster.nodes;
  await master.must('SET', 'b', 0);
  const replicas = await cluster.startNodes(ofReplicas);
  await cluster.meet();
  for (const replica of replicas) await cluster.replicate(replica, master);
  const online = async () => String(await master.must('INFO', 'replication')).split('state=online').length - 1;
  await cluster.until('the replicas are online', async () => (await online()) === replicas.length);
  await cluster.settled();
  return { cluster, master, other, replica: replicas[0], replicas };
}

async function shutDown(node: ClusterNode, ...options: string[]): Promise<void> {
  node.client.send(frame(['SHUTDOWN', ...options]));
  expect((await node.server.exit()).code).toBe(0);
}

/** Waits until `witness` sees that `node` owns slots, and checks that no master had to be flagged as failed first. */
async function expectTakeOver(cluster: TestCluster, node: ClusterNode, witness: ClusterNode): Promise<void> {
  await cluster.until('the take-over', async () => (await witness.lineOf(node))!.slots.length > 0);
  expect((await witness.view()).flatMap(({ flags }) => flags)).not.toContain('fail');
}

describe.for([
  ['Skein', SKEIN],
  ['Valkey', VALKEY],
] as const)('%s', ([, command]) => {
  const check = test.skipIf(command === null);
  const formed = () => start(command!, command!);

  check('SHUTDOWN SAFE stops a replica, but a master with slots only with FORCE', async () => {
    const { cluster, master, replica } = await formed();
    const ask = async (...options: string[]) => (await master.server.connect()).call('SHUTDOWN', 'SAFE', ...options);
    expect(await ask()).toEqual(REFUSED);
    expect(await ask('FAILOVER')).toEqual(REFUSED);
    expect(await ask('ABORT')).toEqual(new ReplyError('ERR syntax error'));
    await master.must('CONFIG', 'SET', 'shutdown-on-sigterm', 'safe');
    master.server.signal('SIGTERM');
    await cluster.until('the third refusal', () => master.server.log().split("Can't exit.").length === 4);
    expect(await master.must('INCR', 'b')).toBe(1);
    await shutDown(replica, 'SAFE');
    await shutDown(master, 'SAFE', 'FORCE');
  });

  check('SHUTDOWN FAILOVER promotes the replica, which has every acknowledged write', async () => {
    const { cluster, master, other, replica } = await formed();
    const writer = await master.server.connect();
    let count = 0;
    const writes = (async () => {
      while (typeof (await writer.call('INCR', 'b').catch(() => null)) === 'number') count++;
    })();
    await cluster.until('some writes', () => count > 100);
    await Promise.all([shutDown(master, 'FAILOVER'), writes]);
    await expectTakeOver(cluster, replica, other);
    expect(await replica.must('GET', 'b')).toBe(String(count));
  });

  check('without cluster mode, FAILOVER is an error for a client and is ignored for a signal', async () => {
    const server = await servers.start({ command: command!, options: { 'shutdown-on-sigterm': 'safe failover' } });
    const reply = await (await server.connect()).call('SHUTDOWN', 'FAILOVER');
    expect(reply).toEqual(new ReplyError(expect.stringMatching(/^ERR SHUTDOWN FAILOVER /)));
    server.signal('SIGTERM');
    expect((await server.exit()).code).toBe(0);
  });

  check('CLUSTER REPLICATE NO ONE makes a replica an empty master that stays in the cluster', async () => {
    const { cluster, master, other, replica } = await formed();
    expect(await master.must('CLUSTER', 'REPLICATE', 'NO', 'ONE')).toBe('OK');
    expect(await replica.call('CLUSTER', 'REPLICATE', 'NO', 'TWO')).toEqual(
      new ReplyError("ERR unknown subcommand or wrong number of arguments for 'REPLICATE'. Try CLUSTER HELP."),
    );
    expect([await master.must('DBSIZE'), await replica.must('DBSIZE')]).toEqual([1, 1]);
    await replica.must('CLUSTER', 'REPLICATE', 'no', 'one');
    expect([await replica.isMaster(), await replica.must('DBSIZE')]).toEqual([true, 0]);
    expect(await replica.must('CLUSTER', 'MYSHARDID')).not.toBe(await master.must('CLUSTER', 'MYSHARDID'));
    await cluster.settled();
    expect(await other.lineOf(replica)).toMatchObject({ master: '-', slots: [] });
    await replica.kill();
    await replica.restart();
    await cluster.settled();
    expect([await replica.isMaster(), await replica.must('DBSIZE')]).toEqual([true, 0]);
    expect(await replica.call('GET', 'b')).toEqual(new ReplyError(`MOVED ${SLOT_OF_B} ${master.address}`));
    await cluster.replicate(replica, master);
    expect(await replica.must('DBSIZE')).toBe(1);
  });

  check('CLUSTER SETSLOT with TIMEOUT changes the slot only after the replica has acknowledged', async () => {
    const { master, other, replica } = await formed();
    const open = (...words: (string | number)[]) =>
      master.call('CLUSTER', 'SETSLOT', SLOT_OF_B, 'MIGRATING', other.id, 'TIMEOUT', ...words);
    const watcher = await master.server.connect();
    const isOpen = async () => String(await watcher.must('CLUSTER', 'NODES')).includes(`[${SLOT_OF_B}->-`);
    expect(await open()).toEqual(new ReplyError('ERR Missing timeout value'));
    expect(await open(-1)).toEqual(new ReplyError('ERR timeout is negative'));
    expect(await open(1.5)).toEqual(new ReplyError('ERR timeout is not an integer or out of range'));
    replica.server.signal('SIGSTOP');
    await master.must('INCR', 'b');
    expect(await open(50)).toEqual(NO_REPLICAS);
    const unlimited = open(0);
    expect(await watcher.call('CLUSTER', 'SETSLOT', 0, 'STABLE', 'TIMEOUT', 50)).toEqual(NO_REPLICAS);
    expect(await isOpen()).toBe(false);
    replica.server.signal('SIGCONT');
    expect([await unlimited, await isOpen()]).toEqual(['OK', true]);
  });
});

test('SIGTERM fails over to the replica that is furthest ahead, and the node restarts as its replica', async () => {
  const { cluster, master, other, replicas } = await start(SKEIN, SKEIN, SKEIN, STOCK);
  const [slow, fast] = replicas;
  await master.must('CONFIG', 'SET', 'shutdown-on-sigterm', 'now failover');
  slow.server.signal('SIGSTOP');
  await master.must('INCR', 'b');
  await master.must('WAIT', 2, 0);
  master.server.signal('SIGTERM');
  expect((await master.server.exit()).code).toBe(0);
  slow.server.signal('SIGCONT');
  await expectTakeOver(cluster, fast, other);
  await master.restart();
  expect(await master.isMaster()).toBe(false);
  await cluster.inSync(master, fast);
  expect(await master.must('DBSIZE')).toBe(1);
});

test('SHUTDOWN FAILOVER exits if no replica can take over, or if the chosen one does not', async () => {
  const { cluster, master, replicas } = await start(SKEIN, STOCK, SKEIN);
  const noFailover = async (value: 'yes' | 'no') => {
    await replicas[1].must('CONFIG', 'SET', 'cluster-replica-no-failover', value);
    const isFlagged = async () => (await master.lineOf(replicas[1]))!.flags.includes('nofailover');
    await cluster.until('the flag', async () => (await isFlagged()) === (value === 'yes'));
  };
  await noFailover('yes');
  await shutDown(master, 'FAILOVER');
  expect(master.server.log()).toContain('No replica can take over');
  await master.restart();
  await noFailover('no');
  await cluster.until('both replicas', async () => (await master.must('WAIT', 2, 100)) === 2);
  replicas[1].server.signal('SIGSTOP');
  await shutDown(master, 'FAILOVER', 'NOW');
  expect(master.server.log()).toContain(`Replica ${replicas[1].id} did not take over`);
});

test('CLUSTER SETSLOT does not wait without TIMEOUT, or for a replica that has disconnected', async () => {
  const { master, replica } = await start(SKEIN, SKEIN);
  replica.server.signal('SIGSTOP');
  await master.must('INCR', 'b');
  const unlimited = master.call('CLUSTER', 'SETSLOT', 0, 'STABLE', 'TIMEOUT', 0);
  const second = await master.server.connect();
  expect(await second.call('CLUSTER', 'SETSLOT', 0, 'STABLE')).toBe('OK');
  await replica.kill();
  expect(await unlimited).toEqual(NO_REPLICAS);
});

test.skipIf(VALKEY === null)('a Skein replica lets these commands of a Valkey master pass', async () => {
  const { cluster, master, other, replicas } = await start(VALKEY!, SKEIN, VALKEY!);
  expect(await master.call('CLUSTER', 'SETSLOT', 0, 'STABLE', 'TIMEOUT', 5000), cluster.logs()).toBe('OK');
  await shutDown(master, 'FAILOVER');
  await expectTakeOver(cluster, replicas[1], other);
  await replicas[1].must('SET', '{b}2', 0);
  await cluster.inSync(replicas[0], replicas[1]);
  expect(await replicas[0].must('DBSIZE')).toBe(2);
});
