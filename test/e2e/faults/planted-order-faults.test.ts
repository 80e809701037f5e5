/** The order checker (test/e2e/checkers/pipeline-order.ts) must detect sorted batches that lose the order. */
import { afterAll, beforeAll, describe, expect, test } from 'vitest';
import { type Plant, planted } from '../../support/planted-server.ts';
import { ServerGroup, type ServerProcess } from '../../support/server-process.ts';
import {
  commandReaders,
  eventReader,
  READ_KINDS,
  replicaReaders,
  savedFileReader,
  startReplica,
} from '../checkers/order-readers.ts';
import { MANY_WORKERS, pipelineOrderRace, type Reader } from '../checkers/pipeline-order.ts';
import { DependentWrites, listsOf } from '../checkers/stream-order.ts';
import { eventually } from '../replication/info-waits.ts';

const MAX_RACES = 50;
const LAST_STAGE = 'src/engine/dispatch/pipeline/last-stage.ts';
/** The number of writes after which a master and its replica are compared. */
const WRITES_PER_RACE = 100_000;

/**
 * A sorted batch returns its tickets, and takes each shard's ticket only when that shard's run begins. It sleeps
 * between the runs, so that a reader also gets its turn on a busy machine.
 */
const WITHOUT_TICKETS: Plant = {
  file: 'native-free-shm/sync/latch-queue.ts',
  text: 'const id = this.nextServed();',
  replacement: `if (this.count > 0) this.later = Array.from(this.pending.subarray(0, this.count));
    this.giveUp();
    if (this.later.length === 0) return NO_LATCH;
    const ids = Int32Array.of(this.later.shift());
    do Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, 0.05);
    while (!this.take(ids, 1, () => true));
    const id = this.nextServed();`,
};
const UNDEFERRED_STREAM: Plant = { file: LAST_STAGE, text: 'records.isStreaming ?', replacement: 'false ?' };
const UNDEFERRED_EVENTS: Plant = { file: LAST_STAGE, text: 'this.hasEvents ||', replacement: '' };
/** The faults that only the writes of different clients show. */
const STREAM_FAULTS: Record<string, Plant> = {
  'a last stage that does not wait for older batches': {
    file: LAST_STAGE,
    text: `this.queue.awaitLastStage();
    this.stream?.appendDeferred(this.ctx.db, from, end);`,
    replacement: 'this.stream?.appendDeferred(this.ctx.db, from, end); this.queue.awaitLastStage();',
  },
  'a latch that is free before the last stage': {
    file: LAST_STAGE,
    text: 'this.queue.awaitLastStage();',
    replacement: 'this.queue.awaitLastStage(); this.queue.end();',
  },
};
const UNORDERED_REPLIES: Plant = {
  file: 'src/engine/dispatch/pipeline/sorted-runs.ts',
  text: 'this.permute(copy, from, end);',
  replacement: ';',
};

const servers = new ServerGroup();
afterAll(() => servers.removeAll());

function start(plant: Plant): Promise<ServerProcess> {
  return servers.start({ ...planted([plant]), skeinOptions: { ...MANY_WORKERS, workers: 4 } });
}

/** Repeats the race with new readers, and returns the first violation or null. */
async function hunt(server: ServerProcess, open: () => Promise<Reader[]>): Promise<string | null> {
  for (let race = 0; race < MAX_RACES; race++) {
    const violation = await pipelineOrderRace(server.port, await open());
    if (violation !== null) return violation;
  }
  return null;
}

describe('sorting without tickets', () => {
  let server: ServerProcess;
  beforeAll(async () => {
    server = await start(WITHOUT_TICKETS);
  });

  test.each(READ_KINDS)('is detected by a client that reads with %s', async (kind) => {
    expect(await hunt(server, () => commandReaders(server, [kind]))).toMatch(/^out of order/);
  });

  test('is detected in a file that BGSAVE writes', async () => {
    expect(await hunt(server, async () => [await savedFileReader(servers, server)])).toMatch(/^out of order/);
  });
});

test('a stream in the order of the runs is detected', async () => {
  const server = await start(UNDEFERRED_STREAM);
  expect(await hunt(server, () => replicaReaders(servers, server))).toMatch(/^out of order/);
});

test('keyspace events in the order of the runs are detected', async () => {
  const server = await start(UNDEFERRED_EVENTS);
  expect(await hunt(server, async () => [await eventReader(server)])).toMatch(/^out of order/);
});

test.each(Object.keys(STREAM_FAULTS))('%s is detected', async (name) => {
  const master = await start(STREAM_FAULTS[name]);
  const replica = await startReplica(servers, master);
  let differs = false;
  for (let race = 0; race < MAX_RACES && !differs; race++) {
    const writes = new DependentWrites(master);
    await eventually('the clients have written', () => writes.acknowledged > WRITES_PER_RACE);
    await writes.stop();
    const [own, copy] = await listsOf(master, [replica]);
    differs = own.join() !== copy.join();
  }
  expect(differs).toBe(true);
});

test('replies that stay in the order of the shards are detected', async () => {
  const server = await start(UNORDERED_REPLIES);
  expect(await hunt(server, () => commandReaders(server, ['MGET']))).toMatch(/^wrong reply/);
});
