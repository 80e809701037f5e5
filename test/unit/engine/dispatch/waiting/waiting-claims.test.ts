/** Clients blocked in XREADGROUP with CLAIM must get entries that become idle, although no command signals that. */
import { beforeEach, expect, test } from 'vitest';
import { type RigClient, type RigWorker, WorkerRig } from '../worker-rig.ts';

let rig: WorkerRig;
let one: RigWorker;
let two: RigWorker;
let key: string;
let writer: RigClient;

beforeEach(() => {
  rig = new WorkerRig({ shards: 2, workers: 2 });
  [one, two] = rig.workers;
  key = rig.keyOf(1);
  writer = one.connect();
  one.send(writer, 'XGROUP', 'CREATE', key, 'g', 0, 'MKSTREAM');
});

function waiting(blockMs: number, idleMs: number): RigClient {
  const client = two.connect();
  const words = ['XREADGROUP', 'GROUP', 'g', 'bob', 'BLOCK', blockMs, 'CLAIM', idleMs, 'STREAMS', key, '>'];
  expect(two.send(client, ...words)).toBe(null);
  return client;
}

/** Advances time as the timers of a worker would. */
function pass(ms: number): void {
  for (let left = ms; left > 0; left -= 10) {
    rig.nowMs += 10;
    two.blocked.expire();
    rig.poll();
  }
}

function deliver(id: string): void {
  one.send(writer, 'MULTI');
  one.send(writer, 'XADD', key, id, 'f', 'v');
  one.send(writer, 'XREADGROUP', 'GROUP', 'g', 'alice', 'STREAMS', key, '>');
  one.send(writer, 'EXEC');
}

test('a blocked XREADGROUP CLAIM gets an already pending entry when the entry reaches the idle time', () => {
  deliver('1-0');
  pass(50);
  const client = waiting(0, 500);
  pass(440);
  expect(client.replies).toEqual([]);
  pass(10);
  expect(client.replies).toHaveLength(1);
  expect(client.replies[0]).toMatch(/\r\n1-0\r\n.*:500\r\n:1\r\n$/s);
  expect(client.session.blocked).toBe(null);
});

test('a blocked XREADGROUP CLAIM gets an entry that becomes idle with another consumer, or is nacked', () => {
  const client = waiting(0, 500);
  pass(100);
  deliver('1-0');
  pass(490);
  expect(client.replies).toEqual([]);
  pass(410);
  expect(client.replies).toHaveLength(1);
  const next = waiting(0, 1_000_000);
  deliver('2-0');
  pass(20);
  expect(next.replies).toEqual([]);
  one.send(writer, 'XNACK', key, 'g', 'FAIL', 'IDS', 1, '2-0');
  rig.poll();
  expect(next.replies[0]).toContain('2-0');
});

test('BLOCK times out on schedule, however often the command was retried', () => {
  const client = waiting(1000, 300);
  pass(990);
  expect([client.replies, client.session.blocked === null]).toEqual([[], false]);
  pass(20);
  expect(client.replies).toEqual(['*-1\r\n']);
});

test('a client that disconnects before its retry gets no reply', () => {
  const client = waiting(0, 100);
  rig.nowMs += 100;
  two.blocked.expire();
  client.session.peer = null;
  client.session.leave();
  rig.poll();
  expect(client.replies).toEqual([]);
  deliver('1-0');
  expect(one.send(writer, 'XLEN', key)).toBe(':1\r\n');
});
