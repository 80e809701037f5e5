import { expect, test } from 'vitest';
import { DurableHead, type DurableHeadParts } from '../../../../src/features/replication/master/durable-head.ts';
import { createReplicationMemory } from '../../../../src/storage/backlog/replication-memory.ts';
import { StreamLog } from '../../../../src/storage/backlog/stream-log.ts';

const ID = 'a'.repeat(40);
const MEMORY_BYTES = 2 ** 22;

/** The views of two threads. */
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

test('a replica can continue within the backlog, no matter which thread has appended', () => {
  const [log, other] = openLog();
  for (let i = 0; i < 30; i++) append(other, 100_000);
  const index = log.addReplica(1, '', 0, 0);
  const first = 3_000_000 - 2 ** 20;
  expect([first - 1, 3_000_001, first].map((position) => log.resume(index, ID, position))).toEqual([
    false,
    false,
    true,
  ]);
});

test('an operation that is larger than the memory succeeds, and replicas notice the gap', () => {
  const [log] = openLog();
  log.resume(log.addReplica(1, '', 0, 0), ID, 0);
  append(log, MEMORY_BYTES * 2);
  expect(log.read(0, Buffer.alloc(10))).toBe(-1);
});

test.each([0, 1, 7, 30])('after %i records, touchPages reaches the pages of the next one and no kept byte', (count) => {
  const memory = createReplicationMemory(1, ID, 4 * MEMORY_BYTES);
  const bytes = Buffer.from(memory.segments[0], 0, 4 * MEMORY_BYTES).fill('-');
  const log = new StreamLog(memory, () => {});
  log.backlogBytes = 2 ** 20;
  log.cut([]);
  for (let i = 0; i < count; i++) append(log, 100_000);
  const before = Buffer.from(bytes);
  log.touchPages(0, MEMORY_BYTES);
  const touched = Buffer.from(bytes);
  append(log, MEMORY_BYTES);
  const pages = Array.from({ length: bytes.length / 4096 }, (_, page) => page * 4096);
  const used = (buf: Buffer) => pages.filter((at) => buf[at] === 'x'.charCodeAt(0));
  expect(used(touched)).toEqual(used(before));
  // the rest of the current block stays untouched
  expect(used(bytes).filter((at) => touched[at] === '-'.charCodeAt(0)).length).toBeLessThan(memory.blockBytes / 4096);
});

test("a snapshot does not move the cursor of a replica that reuses the requester's index", () => {
  const [log] = openLog();
  const index = log.addReplica(1, '', 0, 0);
  log.removeReplica(index);
  log.resume(log.addReplica(2, '', 0, 0), ID, 0);
  append(log, 10);
  log.cut([{ index, client: 1 }]);
  expect(log.replicas.cursor(index)).toBe(0);
});

test('clients that wait for the same changes share one GETACK', () => {
  const [log, other] = openLog();
  append(log, 10);
  log.askFor(log.changedNow());
  const head = log.headNow();
  other.askFor(other.changedNow());
  expect([head > 10, log.askForAll(), log.headNow()]).toEqual([true, 10, head]);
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
  } as unknown as DurableHeadParts);
  append(log, 10);
  expect(head.now()).toBe(0);
  append(log, 10);
  synced = 20;
  expect(head.now()).toBe(10);
  synced = 40;
  expect(head.now()).toBe(20);
});
