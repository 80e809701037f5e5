/**
 * Tests CLUSTER MIGRATESLOTS between two Skein nodes, with a fault at each protocol step. The tests run in order on one
 * cluster, each with its own slots.
 */
import { readFileSync, writeFileSync } from 'node:fs';
import { afterAll, afterEach, beforeAll, describe, expect, onTestFinished, test } from 'vitest';
import { formatNodesConf, parseNodesConf } from '../../../src/features/cluster/bus/nodes-conf.ts';
import { subtract, union } from '../../../src/features/cluster/bus/slot-ranges.ts';
import { ReplyError } from '../../support/reply-reader.ts';
import { type Command, frame } from '../../support/resp-client.ts';
import { SKEIN, STOCK } from '../../support/server-command.ts';
import { ServerGroup } from '../../support/server-process.ts';
import type { ClusterNode } from './cluster-node.ts';
import { tagOfSlot } from './routing-client.ts';
import {
  announce,
  begin,
  fillSlot,
  type HeldStep,
  migrate,
  migrationsOf,
  reach,
  StepProxy,
  untilKeys,
} from './slot-moves.ts';
import { TestCluster } from './test-cluster.ts';

const servers = new ServerGroup();
const proxy = new StepProxy();
const TARGET_TAG = tagOfSlot(6000);
const LONG_TIMEOUT_MS = 600_000;
const NAME = 'a'.repeat(40);
let cluster: TestCluster;
let source: ClusterNode;
let target: ClusterNode;
let stock: ClusterNode;
let proxyPort = 0;
let lastSlot = 100;

beforeAll(async () => {
  // The target waits for at most the node timeout. With a long one, the tests control when that wait ends.
  const options = { 'cluster-node-timeout': LONG_TIMEOUT_MS, 'cluster-require-full-coverage': 'no' };
  const skeinOptions = { workers: 2, appendonly: 'yes' };
  cluster = await TestCluster.start(servers, { masters: [SKEIN, SKEIN, STOCK], options, skeinOptions });
  [source, target, stock] = cluster.nodes;
  proxyPort = await proxy.listen(target.port);
  await announce(cluster, target, proxyPort);
});
afterEach(() => cluster.settled());
afterAll(async () => {
  proxy.close();
  await servers.removeAll();
});

async function run(node: ClusterNode, tag: string, ...lines: string[]): Promise<unknown[]> {
  const replies = await node.client.pipeline(lines.map((line) => line.replaceAll('@', tag).split(' ')));
  expect(replies.filter((reply) => reply instanceof ReplyError)).toEqual([]);
  return replies;
}

/**
 * Starts a slot migration and pauses it before `step`. Before SYNC the target has the snapshot; before TAKE the source
 * has paused its clients.
 */
async function moveUpTo(step: string, slot = ++lastSlot): Promise<{ slot: number; keys: string[]; held: HeldStep }> {
  const keys = await fillSlot(source, slot);
  const held = proxy.hold(step);
  await migrate(source, target, slot);
  return { slot, keys, held: await held };
}

async function expectOwner(owner: ClusterNode, slot: number, keys: string[]): Promise<void> {
  await cluster.settled();
  expect(await owner.must('MGET', ...keys)).toEqual(keys);
  for (const node of [source, target].filter(({ server }) => server.running)) {
    await untilKeys(cluster, node, slot, node === owner ? keys.length : 0);
    expect(await node.must('CLUSTER', 'NODES')).not.toContain('[');
  }
}

describe('without faults', () => {
  test.each([
    ['a b', 'syntax error'],
    ['SLOTSRANGE 0', 'No end slot for final slot range'],
    ['SLOTSRANGE NODE x', 'No slot ranges specified'],
    ['SLOTSRANGE 0 1 NODE', 'syntax error'],
    ['SLOTSRANGE 0 16384 NODE target', 'Invalid or out of range slot'],
    ['SLOTSRANGE 2 1 NODE target', 'Start slot number 2 is greater than end slot number 1.'],
    ['SLOTSRANGE 0 5 3 4 NODE target', 'Slot range 3-4 overlaps with previous range 0-5.'],
    ['SLOTSRANGE 0 1 NODE x', 'Invalid node name: x'],
    [`SLOTSRANGE 0 1 NODE target SLOTSRANGE 2 3 NODE ${NAME}`, `Unknown node name: ${NAME}`],
    ['SLOTSRANGE 0 1 NODE source', 'Target node can not be this node.'],
    ['SLOTSRANGE 9000 9001 NODE target', 'Slots are not served by this node.'],
    ['SLOTSRANGE 0 9001 NODE target', 'Requested slots span multiple shards'],
    ['SLOTSRANGE 0 1 NODE target SLOTSRANGE 1 2 NODE target', 'Slot ranges in migrations overlap'],
  ])("MIGRATESLOTS %s gets Valkey's error and starts nothing", async (line, error) => {
    const words = line.replaceAll('target', target.id).replace('source', source.id).split(' ');
    expect(await source.call('CLUSTER', 'MIGRATESLOTS', ...words)).toEqual(new ReplyError(`ERR ${error}`));
    expect(await migrationsOf(source)).toEqual([]);
  });

  test('transactions and scripts get an error', async () => {
    const error = { message: expect.stringContaining('not allowed in a transaction or a script') };
    const replies = await source.client.pipeline([['MULTI'], ['CLUSTER', 'GETSLOTMIGRATIONS'], ['EXEC']]);
    expect(replies[2]).toMatchObject([error]);
    expect(await source.call('EVAL', "return redis.call('CLUSTER', 'GETSLOTMIGRATIONS')", 0)).toMatchObject(error);
  });

  test('all types migrate, with their expiry times and the changes made since the snapshot', async () => {
    const tag = tagOfSlot(++lastSlot);
    const members = Array.from({ length: 30_000 }, (_, i) => `${i} member${i}`).join(' ');
    await run(source, tag, `ZADD @z ${members}`, 'SETRANGE @long 3000000 x', 'HSET @h a 1 b 2', 'RPUSH @l a b c');
    await run(source, tag, 'HEXPIRE @h 9000 FIELDS 1 a', 'SADD @s 1 2 3', 'XADD @x * a 1', 'XGROUP CREATE @x g 0');
    await run(source, tag, 'SET @timed v EX 9000', 'PFADD @p a');
    const { slot, held } = await moveUpTo('SYNC', lastSlot);
    await run(
      source,
      tag,
      'MULTI',
      'SPOP @s',
      'LMOVE @l @m LEFT LEFT',
      'EXEC',
      'RENAME @1 @new',
      'DEL @2',
      'PFADD @p b',
    );
    await run(source, tag, 'HSETEX @h EX 8000 FIELDS 1 c 3', 'XREADGROUP GROUP g c STREAMS @x >', 'COPY @z @z2');
    await run(source, tag, `SET @value ${'v'.repeat(600_000)}`, 'SPUBLISH @c m', `SET ${tagOfSlot(0)}stays v`);
    const keys = (await source.must('CLUSTER', 'GETKEYSINSLOT', slot, 1000)) as string[];
    const reads = [
      `DEBUG DIGEST-VALUE ${keys.join(' ')}`,
      'HPEXPIRETIME @h FIELDS 3 a b c',
      'PEXPIRETIME @timed',
      'XPENDING @x g',
    ];
    const before = await run(source, tag, ...reads);
    const blocked = await begin(cluster, source, 'BLPOP', `${tag}none`, 0);
    held.pass();
    expect(await reach(cluster, source)).toBe('success');
    expect(await run(target, tag, ...reads, 'DBSIZE')).toEqual([...before, keys.length]);
    expect(await blocked.reply).toMatchObject({ message: `MOVED ${slot} 127.0.0.1:${proxyPort}` });
    const [{ name }] = await migrationsOf(source);
    const report = {
      name,
      operation: 'IMPORT',
      slot_ranges: `${slot}-${slot}`,
      source_node: source.id,
      state: 'success',
    };
    expect(await migrationsOf(target)).toMatchObject([report]);
    await untilKeys(cluster, source, slot, 0);
  });

  test('the target hides imported keys, and lets only its own keys expire', async () => {
    const slot = ++lastSlot;
    const tag = tagOfSlot(slot);
    const step = (name: string, ...words: Command) => target.call('CLUSTER', 'IMPORTSLOTS', name, NAME, ...words);
    const data = (line: string) => step('DATA', frame(line.replace('@', tag).split(' ')));
    await target.must('FLUSHALL');
    expect(await step('BEGIN', source.id, target.id, slot, slot)).toBe('OK');
    for (const line of ['SET @a v PXAT 1', 'SET @b v', 'HSETEX @h PXAT 1 FIELDS 1 f v'])
      expect(await data(line)).toBe('OK');
    await target.must('SET', TARGET_TAG, 'v', 'PX', 1);
    await untilKeys(cluster, target, 6000, 0);
    expect(await run(target, tag, 'DBSIZE', 'KEYS *', 'SCAN 0', 'RANDOMKEY')).toEqual([0, [], ['0', []], null]);
    expect(await target.must('CLUSTER', 'COUNTKEYSINSLOT', slot)).toBe(4);
    expect(await data(`SET ${TARGET_TAG} v`)).toMatchObject({ message: expect.stringContaining('other slots') });
    await untilKeys(cluster, target, slot, 0);
  });

  test('clients wait on the source during the switch, and on the target until the source has confirmed', async () => {
    const { slot, keys, held } = await moveUpTo('TAKE');
    const read = await begin(cluster, source, 'GET', keys[0]);
    expect(await source.must('GET', `${tagOfSlot(0)}stays`)).toBe('v');
    const end = proxy.hold('END');
    held.pass();
    expect(await read.reply).toMatchObject({ message: expect.stringMatching(/^MOVED/) });
    const write = await begin(cluster, target, 'DEL', keys.pop()!);
    expect(await target.must('CLUSTER', 'COUNTKEYSINSLOT', slot)).toBe(101);
    (await end).pass();
    expect(await write.reply).toBe(1);
    await expectOwner(target, slot, keys);
  });

  test('slots can move back immediately, and a deleted key stays deleted', async () => {
    const keys = await fillSlot(source, 1000, 5000);
    await migrate(source, target, 1000, 3000);
    expect(await reach(cluster, source)).toBe('success');
    await target.must('DEL', ...keys.splice(100));
    await migrate(target, source, 1000, 3000);
    expect(await reach(cluster, target)).toBe('success');
    await expectOwner(source, 1000, keys);
  });
});

describe('bad input to IMPORTSLOTS aborts only the import', () => {
  let imports = 0;

  async function expectRefusal(slot: number, step: string, ...words: Command): Promise<string> {
    const name = String(++imports).padStart(40, '0');
    await target.must('CLUSTER', 'IMPORTSLOTS', 'BEGIN', name, source.id, target.id, slot, slot);
    const reply = await target.call('CLUSTER', 'IMPORTSLOTS', step, name, ...words);
    expect(reply).toBeInstanceOf(ReplyError);
    await target.must('CLUSTER', 'IMPORTSLOTS', 'OUTCOME', name, source.id, target.id, slot, slot);
    await untilKeys(cluster, target, slot, 0);
    return (reply as ReplyError).message;
  }

  test.each([
    ['*1\r\n+OK\r\n', 'Protocol error'],
    ['*0\r\n', 'unknown'],
    ['FLUSHALL\r\n', 'unknown'],
    ['SET @a\r\n', 'unknown'],
    ['EVAL "return 1" 1 @a\r\n', 'unknown'],
    ['RENAME @a other\r\n', 'other slots'],
    ['RESTORE @a 0 garbage\r\n', 'restore has failed'],
    ['SET @a v\r\nMIGRATE 127.0.0.1 1 @a 0 1\r\n', 'migrate has failed'],
    ['*3\r\n$3\r\nSET\r\n$1\r\na\r\n$2000000000\r\n', 'larger than 1 GiB'],
  ])('DATA %j', async (bytes, error) => {
    const slot = ++lastSlot;
    expect(await expectRefusal(slot, 'DATA', bytes.replaceAll('@', tagOfSlot(slot)))).toContain(error);
  });

  test('an epoch too close to the maximum', async () => {
    const max = Number.MAX_SAFE_INTEGER;
    expect(await expectRefusal(++lastSlot, 'TAKE', max - 1, max)).toContain('out of range');
  });
});

describe('the source keeps its slots', () => {
  test('if the target is Redis', async () => {
    await migrate(source, stock, 0);
    expect(await reach(cluster, source)).toMatch(/^failed The target is not a Skein node/);
  });

  test('without the password of the target', async () => {
    await target.must('CONFIG', 'SET', 'requirepass', 'secret');
    await migrate(source, target, ++lastSlot);
    expect(await reach(cluster, source)).toMatch(/^failed .*NOAUTH/);
    await source.must('CONFIG', 'SET', 'masterauth', 'secret');
    await migrate(source, target, lastSlot);
    expect(await reach(cluster, source)).toBe('success');
    await cluster.configure('requirepass', '');
    await cluster.configure('masterauth', '');
  });

  test('after CANCELSLOTMIGRATIONS during the snapshot; other moves of the slot are rejected until then', async () => {
    const slot = ++lastSlot;
    const keys = await fillSlot(source, slot);
    await source.must('CONFIG', 'SET', 'rdb-key-save-delay', 10_000_000);
    await migrate(source, target, slot);
    await reach(cluster, source, /snapshotting/);
    await expect(migrate(source, target, slot)).rejects.toThrow(`I am already migrating slot ${slot}.`);
    await expect(cluster.openSlot(slot, source, target)).rejects.toThrow('is being moved');
    await run(source, '', 'CLUSTER CANCELSLOTMIGRATIONS', 'CONFIG SET rdb-key-save-delay 0', 'SAVE');
    expect(await reach(cluster, source)).toBe('cancelled');
    expect(await reach(cluster, target)).toBe('failed Connection lost to source');
    await expectOwner(source, slot, keys);
  });

  test('after FLUSHALL on the source', async () => {
    const { slot } = await moveUpTo('SYNC');
    await source.must('FLUSHALL');
    expect(await reach(cluster, source)).toBe('failed Data was flushed');
    await expectOwner(source, slot, await fillSlot(source, slot, 1));
  });

  test('after FLUSHALL on the target', async () => {
    const { slot, keys, held } = await moveUpTo('TAKE');
    await target.must('FLUSHALL');
    held.pass();
    expect(await reach(cluster, source)).toMatch(/^failed .*Data was flushed/);
    await expectOwner(source, slot, keys);
  });

  test.each(['noeviction', 'allkeys-random'])('if the target is at maxmemory, with %s', async (policy) => {
    const { slot, keys, held } = await moveUpTo('SYNC');
    await target.must('CONFIG', 'SET', 'maxmemory-policy', policy, 'maxmemory', 1);
    await cluster.until('the target refuses writes', async () => (await target.call('SET', TARGET_TAG, 'v')) !== 'OK');
    expect(await target.must('CLUSTER', 'COUNTKEYSINSLOT', slot)).toBe(101);
    await fillSlot(source, slot);
    held.pass();
    expect(await reach(cluster, source)).toMatch(/^failed .*OOM/);
    await expectOwner(source, slot, keys);
    await target.must('CONFIG', 'SET', 'maxmemory', 0);
  });

  test('if pending changes exceed the replica output buffer limit', async () => {
    await source.must('CONFIG', 'SET', 'client-output-buffer-limit', 'replica 1000 0 0');
    const { slot, keys } = await moveUpTo('SYNC');
    await fillSlot(source, slot);
    expect(await reach(cluster, source)).toMatch(/^failed .*client-output-buffer-limit/);
    await source.must('CONFIG', 'SET', 'client-output-buffer-limit', 'replica 0 0 0');
    await expectOwner(source, slot, keys);
  });

  test('if TAKE comes after the source has asked for the outcome', async () => {
    const { slot, keys, held } = await moveUpTo('TAKE');
    held.cutSource();
    expect(await reach(cluster, source)).toMatch(/^failed Connection lost to target/);
    held.pass();
    expect(await held.reply()).toBe('-ERR The source has aborted the migration\r\n');
    await expectOwner(source, slot, keys);
  });

  test('if it crashes', async () => {
    const { slot, keys } = await moveUpTo('TAKE');
    await source.kill();
    await source.restart();
    await expectOwner(source, slot, keys);
  });

  test('if the target crashes; the target deletes the imported keys at startup', async () => {
    const { slot, keys } = await moveUpTo('TAKE');
    await target.kill();
    await target.restart();
    expect(await reach(cluster, source)).toMatch(/^failed/);
    await expectOwner(source, slot, keys);
    await announce(cluster, target, proxyPort);
  });
});

describe('the target gets the slots', () => {
  test('if the reply to TAKE is lost', async () => {
    const { slot, keys, held } = await moveUpTo('TAKE');
    const question = proxy.hold('OUTCOME');
    held.cutSource();
    const asked = await question;
    held.pass();
    expect(await held.reply()).toBe('+OK\r\n');
    asked.pass();
    expect(await reach(cluster, source)).toBe('success');
    await expectOwner(target, slot, keys);
  });

  test('if TAKE arrives after a restart of the source, which has accepted no write since', async () => {
    const { slot, keys, held } = await moveUpTo('TAKE');
    held.keepTarget();
    await source.kill();
    const question = proxy.hold('OUTCOME');
    await source.restart();
    await cluster.settled();
    const asked = await question;
    const write = await begin(cluster, source, 'SET', keys[0], 'lost');
    held.pass();
    expect(await write.reply).toMatchObject({ message: expect.stringMatching(/^MOVED/) });
    asked.pass();
    await expectOwner(target, slot, keys);
  });

  test('if both nodes crash after the claim', async () => {
    const { slot, keys } = await moveUpTo('END');
    await Promise.all([source.kill(), target.kill()]);
    await Promise.all([source.restart(), target.restart()]);
    await expectOwner(target, slot, keys);
    await announce(cluster, target, proxyPort);
  });
});

describe('with a short node timeout', () => {
  test('the target serves the slot without END from the source', async () => {
    const { slot, keys, held } = await moveUpTo('END');
    await target.must('CONFIG', 'SET', 'cluster-node-timeout', 1000);
    expect(await reach(cluster, target)).toBe('success');
    await target.must('CONFIG', 'SET', 'cluster-node-timeout', LONG_TIMEOUT_MS);
    held.pass();
    expect(await reach(cluster, source)).toBe('success');
    await expectOwner(target, slot, keys);
  });

  test('the source takes a higher epoch than a failed target, whose saved claim then loses', async () => {
    const { slot, keys } = await moveUpTo('TAKE');
    const epoch = Number((await source.clusterInfo())['cluster_current_epoch']) + 1;
    await target.kill();
    saveClaim(slot, epoch);
    await cluster.configure('cluster-node-timeout', 1000);
    expect(await reach(cluster, source)).toBe('failed The target has failed during the ownership transfer');
    await target.restart();
    // A FAIL flag lasts two node timeouts, so each node keeps the short timeout until the flag is cleared.
    await cluster.until('no node is marked as failed', async () => {
      const views = await Promise.all(cluster.nodes.map((node) => node.must('CLUSTER', 'NODES')));
      const timeouts = await Promise.all(
        cluster.nodes.map((node) => node.must('CONFIG', 'GET', 'cluster-node-timeout')),
      );
      const hasFailed = /fail /.test(views.join());
      await cluster.configure('cluster-node-timeout', hasFailed ? 1000 : LONG_TIMEOUT_MS);
      return !hasFailed && !timeouts.flat().includes('1000');
    });
    await expectOwner(source, slot, keys);
    await announce(cluster, target, proxyPort);
  });
});

/** Edits nodes.conf as if the target had crashed after saving its claim and before sending the first packet. */
function saveClaim(slot: number, epoch: number): void {
  const path = `${target.server.directory}/nodes.conf`;
  const config = parseNodesConf(readFileSync(path, 'latin1'), false)!;
  for (const [i, node] of config.nodes.entries()) node.slots = (i === 0 ? union : subtract)(node.slots, [[slot, slot]]);
  config.nodes[0].epoch = config.currentEpoch = epoch;
  writeFileSync(path, formatNodesConf(config, false), 'latin1');
}

describe('with a replica of the target', () => {
  let replica: ClusterNode;

  async function addReplica(node: ClusterNode, master: ClusterNode): Promise<void> {
    await node.must('CLUSTER', 'REPLICATE', master.id);
    await cluster.until('the replica is online', async () => (await master.must('WAIT', 1, 100)) === 1);
  }

  beforeAll(async () => {
    [replica] = await cluster.startNodes([SKEIN]);
    await cluster.meet();
    await addReplica(replica, target);
  });

  test('the target claims no slot during a failover to its replica', async () => {
    const { slot, keys, held } = await moveUpTo('TAKE');
    // Pausing the replica makes it lag behind its master, so the failover cannot complete.
    await replica.must('CLIENT', 'PAUSE', LONG_TIMEOUT_MS, 'WRITE');
    await target.must('SET', TARGET_TAG, 'v');
    await replica.must('CLUSTER', 'FAILOVER');
    const isPaused = async () => (await target.info('replication'))['master_failover_state'] !== 'no-failover';
    await cluster.until('the target holds its writes', isPaused);
    held.pass();
    expect(await reach(cluster, source)).toMatch(/^failed .*A failover or a shutdown/);
    await replica.must('CLIENT', 'UNPAUSE');
    // A second request would abandon the election, and the masters vote only once in two node timeouts.
    await cluster.until('the first attempt has ended', async () => !(await isPaused()));
    await cluster.failOver(replica);
    await cluster.inSync(target, replica);
    await cluster.failOver(target);
    await cluster.until('the replica is online', async () => (await target.must('WAIT', 1, 100)) === 1);
    await expectOwner(source, slot, keys);
  });

  test('a promoted replica has the keys of a finished import, and removes those of an unfinished one', async () => {
    const finished = await moveUpTo('TAKE');
    expect(await replica.must('CLUSTER', 'COUNTKEYSINSLOT', finished.slot)).toBe(101);
    finished.held.pass();
    expect(await reach(cluster, source)).toBe('success');
    const { slot, keys, held } = await moveUpTo('SYNC');
    await untilKeys(cluster, replica, slot, 101);
    await cluster.settled();
    await cluster.failOver(replica);
    held.pass();
    expect(await reach(cluster, source)).toMatch(/^failed/);
    await untilKeys(cluster, replica, slot, 0);
    expect(await replica.must('MGET', ...finished.keys)).toEqual(finished.keys);
    await expectOwner(source, slot, keys);
  });

  test("a replica that missed its master's claim of a first slot keeps the keys when the master dies", async () => {
    const [master, successor] = await cluster.startNodes([SKEIN, SKEIN]);
    await cluster.meet();
    const masterProxy = new StepProxy();
    onTestFinished(() => masterProxy.close());
    await announce(cluster, master, await masterProxy.listen(master.port));
    await addReplica(successor, master);
    const slot = ++lastSlot;
    const keys = await fillSlot(source, slot);
    const take = masterProxy.hold('TAKE');
    await migrate(source, master, slot);
    const held = await take;
    await untilKeys(cluster, successor, slot, 101);
    await successor.kill();
    held.pass();
    expect(await reach(cluster, source)).toBe('success');
    await master.kill();
    await successor.restart();
    await cluster.settled();
    // Redis sends a vote only on its own link to the candidate, and does not vote again within two node timeouts.
    await cluster.until('Redis has reconnected', async () => (await stock.lineOf(successor))!.connected);
    await cluster.failOver(successor, 'FORCE');
    await untilKeys(cluster, successor, slot, keys.length);
    expect(await successor.must('MGET', ...keys)).toEqual(keys);
  });
});
