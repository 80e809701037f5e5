import { expect, test } from 'vitest';
import { PagePool } from '../../../../native-free-shm/memory/page-pool.ts';
import { DurableHead, type DurableHeadDeps } from '../../../../src/features/replication/master/durable-head.ts';
import { createReplicationMemory } from '../../../../src/storage/backlog/replication-memory.ts';
import { StreamLog } from '../../../../src/storage/backlog/stream-log.ts';

const ID = 'a'.repeat(40);
const MEMORY_BYTES = 2 ** 22;

/** Returns two StreamLog instances on the same memory, as two threads would have. */
function openLog(): [StreamLog, StreamLog] {
  const memory = createReplicationMemory(1, ID, MEMORY_BYTES);
  const log = new StreamLog(memory, () => {});
  log.backlogBytes = 2 ** 20;
  log.cut([]);
  return [log, new StreamLog(memory, () => {})];
}

function append(log: StreamLog, bytes: number): void {
  log.begin();
  log.put(Buffer.alloc(bytes, 'x'), 0, bytes);
  log.commit();
}

test('a replica can resume from an offset within the backlog, whichever thread appended the data', () => {
  const [log, other] = openLog();
  for (let i = 0; i < 30; i++) append(other, 100_000);
  const index = log.addReplica(1, '', 0, 0, { isForeign: false, isArchiver: false });
  const first = 3_000_000 - 2 ** 20;
  expect([first - 1, 3_000_001, first].map((position) => log.resume(index, ID, position))).toEqual([
    false,
    false,
    true,
  ]);
});

test('a replica adopts the dialect of its master even if the replication id is unchanged', () => {
  const [log] = openLog();
  log.followMaster();
  log.continueAs(ID, 'redis-8');
  expect([log.id, log.dialect.name]).toEqual([ID, 'redis-8']);
});

test('an operation that is larger than the memory succeeds, and replicas notice the gap', () => {
  const [log] = openLog();
  log.resume(log.addReplica(1, '', 0, 0, { isForeign: false, isArchiver: false }), ID, 0);
  append(log, MEMORY_BYTES * 2);
  expect(log.read(0, Buffer.alloc(10))).toBe(-1);
});

test('a reader finds its offset gone if the leadership ends before the stream has a byte', () => {
  const [log, other] = openLog();
  log.adopt({ id: ID, offset: 100_000, db: 0, dialect: 'redis-8' });
  const cursor = log.headNow();
  log.beginStandby('b'.repeat(40));
  expect(other.read(cursor, Buffer.alloc(10))).toBe(-1);
});

test('touchPages makes the pages of the next record resident, and changes no kept byte', () => {
  const memory = createReplicationMemory(1, ID, 4 * MEMORY_BYTES);
  const pool = PagePool.of(memory.pool);
  const log = new StreamLog(memory, () => {});
  log.backlogBytes = 2 ** 20;
  log.cut([]);
  append(log, 700_000);
  log.touchPages(0, MEMORY_BYTES);
  const residentBytes = pool.residentBytes();
  const kept = Buffer.alloc(700_000);
  expect([log.read(0, kept), kept.equals(Buffer.alloc(700_000, 'x'))]).toEqual([700_000, true]);
  append(log, MEMORY_BYTES);
  expect(pool.residentBytes()).toBe(residentBytes);
});

test('blocks beyond the backlog go back to the pool, and all of them when the stream is closed', () => {
  const memory = createReplicationMemory(1, ID, 4 * MEMORY_BYTES);
  const pool = PagePool.of(memory.pool);
  const [log, other] = [0, 1].map(() => new StreamLog(memory, () => {}));
  log.backlogBytes = 2 ** 20;
  log.cut([]);
  append(log, MEMORY_BYTES);
  expect(pool.sizes().usedBytes).toBe(MEMORY_BYTES);
  other.trim();
  expect(pool.sizes().usedBytes).toBe(2 ** 20);
  expect(log.read(MEMORY_BYTES - 2 ** 20, Buffer.alloc(10))).toBe(10);
  expect(log.close(ID)).toBe(true);
  expect(pool.sizes().usedBytes).toBe(0);
});

test("a snapshot does not move the cursor of a replica that reuses the requester's index", () => {
  const [log] = openLog();
  const index = log.addReplica(1, '', 0, 0, { isForeign: false, isArchiver: false });
  log.removeReplica(index);
  log.resume(log.addReplica(2, '', 0, 0, { isForeign: false, isArchiver: false }), ID, 0);
  append(log, 10);
  log.cut([{ index, client: 1 }]);
  expect(log.replicas.cursor(index)).toBe(0);
});

test('clients that wait for the same changes share one GETACK', () => {
  const [log, other] = openLog();
  append(log, 10);
  log.requestAck(log.changedNow());
  const head = log.headNow();
  other.requestAck(other.changedNow());
  expect([head > 10, log.requestFinalAck(), log.headNow()]).toEqual([true, 10, head]);
});

test('with appendfsync always, the stream is sent only up to the synced position, even during writes', () => {
  const [log] = openLog();
  let synced = 0;
  const journal = { enabled: true, shard: 0, head: () => log.headNow() * 2, durable: () => synced };
  const durability = { journals: [journal], isAlways: () => true, diskBroken: () => false, awaitDurable() {} };
  const head = new DurableHead({
    log,
    durability,
    ctx: { rules: null, refreshRules() {} },
  } as unknown as DurableHeadDeps);
  append(log, 10);
  expect(head.now()).toBe(0);
  append(log, 10);
  synced = 20;
  expect(head.now()).toBe(10);
  synced = 40;
  expect(head.now()).toBe(20);
});

test('after a standby period, replicas cannot resume, and their old offsets acknowledge no new write', () => {
  const [log] = openLog();
  append(log, 10);
  const { id, historyName } = log;
  const index = log.addReplica(77, 'far', 1, 0, { isForeign: false, isArchiver: false });
  expect(log.resume(index, id, 10)).toBe(true);
  log.acknowledge(index, 10, 10, 0);
  log.beginStandby('b'.repeat(40));
  expect([log.isOpen, log.isStandby, log.read(0, Buffer.alloc(10), 10)]).toEqual([false, true, -1]);
  expect(log.historyName).not.toBe(historyName);
  log.endStandby();
  log.cut([]);
  expect([log.canResume(id, 10, false), log.replicas.countAcked(log.changedNow())]).toEqual([false, 0]);
});
