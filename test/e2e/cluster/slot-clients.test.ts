/**
 * Tests pipelines, pub/sub and blocked clients in a cluster of a Skein master, its Skein replica and a Redis master.
 */
import { afterAll, beforeAll, expect, test } from 'vitest';
import { describeWith } from '../../support/describe-with.ts';
import { seedOf } from '../../support/property-seed.ts';
import { decodeReply } from '../../support/reply-reader.ts';
import type { RespClient } from '../../support/resp-client.ts';
import { SKEIN, STOCK } from '../../support/server-command.ts';
import { ServerGroup } from '../../support/server-process.ts';
import { SeededChoice } from '../differential/seeded-choice.ts';
import type { ClusterNode } from './cluster-node.ts';
import { tagOfSlot } from './routing-client.ts';
import { TestCluster } from './test-cluster.ts';

const SEED = seedOf('SEED');
const STOCK_SLOT = 10_000;
/** Request templates. K and L are replaced by keys, which are usually in the same slot. */
const REQUESTS =
  `GET K; GET K; INCR K; INCR K; SET K 1; DEL K; MGET K L; MSET K 1 L 2; EXISTS K K; RENAME K L; ASKING; ASKING; ASKING; PING;
  GET; SPUBLISH K m; EVAL return(redis.pcall('incr',ARGV[1])) 1 K L; EVAL return(redis.pcall('get',ARGV[1])) 0 K`.split(
    /;\s+/,
  );

const keyIn = (slot: number, rest: string | number = '') => tagOfSlot(slot) + rest;
const nextPush = async (client: RespClient) => decodeReply(await client.nextReply());

/** `slots` has two slots that the node owns, one that it migrates, one that it imports, and one of another node. */
function randomPipeline(slots: number[]): string[][] {
  const choice = new SeededChoice(SEED);
  const request = (slot: number): string[] => {
    const key = () => keyIn(choice.chance(0.9) ? slot : choice.one(slots), choice.between(0, 99));
    return choice
      .one(REQUESTS)
      .replace(/\b[KL]\b/g, key)
      .split(' ');
  };
  return Array.from({ length: 3000 }, () => {
    const slot = choice.one(slots);
    if (choice.chance(0.8)) return [request(slot)];
    // In EXEC, Redis treats a shard channel as a missing key.
    return [['MULTI'], request(slot), request(slot), ['EXEC']].filter(([name]) => name !== 'SPUBLISH');
  }).flat();
}

describeWith(['redis-server'], 'clients of slots', () => {
  const servers = new ServerGroup();
  let cluster: TestCluster;
  let skein: ClusterNode;
  let stock: ClusterNode;
  let replica: ClusterNode;

  beforeAll(async () => {
    // With the AOF off, no other thread takes a latch, so the redirect check in MULTI can always look up the keys of a
    // migrating or importing slot.
    cluster = await TestCluster.start(servers, {
      masters: [SKEIN, STOCK],
      replicas: [SKEIN],
      options: { appendonly: 'no' },
    });
    [skein, stock, replica] = cluster.nodes;
  }, 180_000);
  afterAll(() => servers.removeAll());

  async function subscriber(node: ClusterNode, ...command: string[]): Promise<RespClient> {
    const client = await node.server.connect();
    await client.must(...command);
    return client;
  }

  test('every node gets each message once, in the order of its publisher', async () => {
    const listeners = await Promise.all(cluster.nodes.map((node) => subscriber(node, 'SUBSCRIBE', 'news')));
    const texts = [...Array.from({ length: 500 }, (_, i) => String(i)), '', 'x'.repeat(300_000)];
    for (const node of cluster.nodes) {
      await node.client.pipeline(texts.map((text) => ['PUBLISH', 'news', text]));
      await node.must('EVAL', "redis.call('publish', 'news', 'last')", 0);
      for (const listener of listeners)
        for (const text of [...texts, 'last']) expect(await nextPush(listener)).toEqual(['message', 'news', text]);
    }
  });

  test('subscribers and blocked clients stay while their slot migrates, and are released afterwards', async () => {
    const [leaving, staying] = [keyIn(100), keyIn(101)];
    const listeners = await Promise.all([skein, replica].map((node) => subscriber(node, 'SSUBSCRIBE', leaving)));
    for (const listener of listeners) await listener.must('SSUBSCRIBE', staying);
    const expectPush = async (...push: unknown[]) =>
      expect(await Promise.all(listeners.map(nextPush))).toEqual([push, push]);
    const popped = (await skein.server.connect()).call('BLPOP', leaving, 0);
    await cluster.until('BLPOP waits', async () => (await skein.info('clients'))['blocked_clients'] === '1');
    await cluster.openSlot(100, skein, stock);
    await replica.must('SPUBLISH', leaving, 'open');
    await expectPush('smessage', leaving, 'open');
    await cluster.moveSlot(100, skein, stock);
    await expectPush('sunsubscribe', leaving, 1);
    expect(await popped).toEqual({ message: `MOVED 100 ${stock.address}` });
    await skein.must('SPUBLISH', staying, 'still');
    await expectPush('smessage', staying, 'still');
  });

  test('a replica serves pipelined reads only for the slots of its master, and only after READONLY', async () => {
    await skein.must('SET', keyIn(200), 1);
    await cluster.inSync(replica, skein);
    const get = ['GET', keyIn(200)];
    const commands = [get, get, ['READONLY'], get, get, ['GET', keyIn(STOCK_SLOT)], get, ['INCR', keyIn(200)]];
    const replies = await replica.client.pipelineRaw(commands);
    expect(replies.map((reply) => /\w+/.exec(String(reply))![0]).join(' ')).toBe('MOVED MOVED OK 1 1 MOVED 1 MOVED');
    expect(await replica.must('CLIENT', 'INFO')).toMatch(' flags=r ');
  });

  test('a replica runs a transaction of SPUBLISH without READONLY, as since Redis 7.4', async () => {
    const client = await replica.server.connect();
    const replies = await client.pipeline([['MULTI'], ['SPUBLISH', keyIn(200), 'm'], ['EXEC']]);
    expect(replies).toEqual(['OK', 'QUEUED', [0]]);
  });

  test('a client without permission for a key gets NOPERM instead of MOVED', async () => {
    await skein.must('ACL', 'SETUSER', 'guest', 'on', '>secret', '+@all');
    const guest = await skein.server.connect();
    await guest.must('AUTH', 'guest', 'secret');
    expect(String(await guest.callRaw(['GET', keyIn(STOCK_SLOT)]))).toMatch(/^-NOPERM/);
  });

  test('a random pipeline over owned, open and foreign slots gets the same replies as on Redis', async () => {
    const sides = [
      { node: skein, peer: stock, own: 0, foreign: STOCK_SLOT },
      { node: stock, peer: skein, own: STOCK_SLOT, foreign: 0 },
    ];
    for (const { node, peer, own } of sides) {
      await node.client.pipeline(Array.from({ length: 90 }, (_, i) => ['SET', keyIn(own + 2, i), i]));
      await cluster.openSlot(own + 2, node, peer);
    }
    const runs = sides.map(async ({ node, peer, own, foreign }) => {
      const slots = [own, own + 1, own + 2, foreign + 2, foreign];
      const commands = randomPipeline(slots);
      const address = new RegExp(`(\\d+) ${peer.address}`);
      return (await node.client.pipelineRaw(commands)).map(
        (reply, i) =>
          `${commands[i][0]} ${String(reply).replace(address, (_, slot) => `#${slots.indexOf(Number(slot))}`)}`,
      );
    });
    const [ours, theirs] = await Promise.all(runs);
    expect(ours, `SEED=${SEED} npx vitest run test/e2e/cluster/slot-clients.test.ts`).toEqual(theirs);
    for (const code of ['MOVED', 'ASK', 'TRYAGAIN', 'CROSSSLOT']) expect(ours.join()).toContain(`-${code} `);
  });
});
