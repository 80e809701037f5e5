/**
 * Tests races in the slot gate: the table changes or a key moves while a request waits. test/e2e/cluster compares
 * replies with Redis.
 */
import { beforeEach, expect, test } from 'vitest';
import type { SlotLayout, SlotNode } from '../../../../src/features/cluster/redirects/slot-table.ts';
import { slotOf } from '../../../../src/storage/keyspace/slot.ts';
import { STATE } from '../../../../src/storage/shard/shared-memory.ts';
import { type RigClient, WorkerRig } from '../../engine/dispatch/worker-rig.ts';

const rig = new WorkerRig({ workers: 2, shards: 2, isCluster: true });
const table = rig.slotTable!;
const SLOT = slotOf(Buffer.from('a'), 0, 1);
const ONLY = [[SLOT, SLOT]] as const;
const SHARD = rig.outside.shardOfSlot[SLOT];
const latch = rig.outside.latches[SHARD];
const MOVED = `-MOVED ${SLOT} 10.0.0.2:7000\r\n`;
const ASK = `-ASK ${SLOT} 10.0.0.2:7000\r\n`;
const OK = '+OK\r\n';

function node(id: string, slots: SlotNode['slots']): SlotNode {
  return { id, ip: `10.0.0.${id}`, hostname: 'db', port: 7000, tlsPort: 7001, master: null, slots };
}

const OWNED: SlotLayout = { isUp: true, nodes: [node('1', [[0, SLOT]]), node('2', [])], migrating: [], importing: [] };
const MIGRATING: SlotLayout = { ...OWNED, migrating: [[SLOT, '2']] };
const LOST: SlotLayout = { ...OWNED, nodes: [node('1', [[0, SLOT - 1]]), node('2', ONLY)] };
const IMPORTING: SlotLayout = { ...LOST, importing: [[SLOT, '2']] };

const [client, other] = rig.workers.map((worker) => worker.connect());

/** Returns the reply to the last command, or null if the command is waiting. */
function send(who: RigClient, ...lines: string[]): string | null {
  return lines.map((line) => rig.workers[who === client ? 0 : 1].send(who, ...line.split(' '))).at(-1)!;
}

function settled(): string | null {
  rig.poll();
  return client.session.parked ? null : client.replies.at(-1)!;
}

beforeEach(() => {
  table.publish(OWNED);
  send(client, 'RESET', 'FLUSHALL', 'SET a 1');
});

const WRITES: [string, string[]][] = [
  ['a command', ['INCR a']],
  ['a long value', [`SET a ${'x'.repeat(100_000)}`]],
  ['a transaction', ['MULTI', 'INCR a', 'EXEC']],
  ['a script', ["EVAL redis.call('incr',KEYS[1]) 1 a"]],
];

test.each(WRITES)('%s gets MOVED if the slot moves while it waits for its latch', (_, lines) => {
  latch.tryAcquire();
  expect(send(client, ...lines)).toBeNull();
  table.publish(LOST);
  latch.release();
  expect(settled()).toBe(MOVED);
  table.publish(OWNED);
  expect(send(client, 'GET a')).toBe('$1\r\n1\r\n');
});

test.each(WRITES)(
  '%s gets ASK if its key is deleted after the gate check, once the deletion is durable',
  (_, lines) => {
    table.publish(MIGRATING);
    expect(send(client, ...lines)).toBeNull();
    send(other, 'DEL a');
    rig.workers[1].dispatcher.poll();
    expect(settled()).toBe(ASK);
    expect(client.positions).toEqual([SHARD]);
    expect(send(client, 'DBSIZE')).toBe(':0\r\n');
  },
);

test.each(WRITES)('%s waits until the last hold on its slot is released', (_, lines) => {
  table.holdWrites(ONLY);
  table.holdWrites(ONLY);
  send(client, ...lines);
  table.releaseWrites(ONLY);
  expect(settled()).toBeNull();
  expect([send(other, 'GET a'), send(other, 'SET b 1')]).toEqual(['$1\r\n1\r\n', OK]);
  table.releaseWrites(ONLY);
  expect(settled()).toMatch(/^[^-]/);
  expect(send(other, 'GET a')).not.toBe('$1\r\n1\r\n');
});

test('reads wait while a slot is handed over, and then get MOVED', () => {
  table.holdCommands(ONLY);
  send(client, 'GET a');
  table.publish(LOST);
  expect(settled()).toBeNull();
  table.releaseCommands(ONLY);
  expect(settled()).toBe(MOVED);
});

test('a script cannot write to a held slot that it does not declare', () => {
  table.holdWrites(ONLY);
  expect(send(client, "EVAL return(redis.call('incr','a')) 1 b")).toMatch('non local key');
  send(client, "EVAL return(redis.call('incr','a')) 0");
  expect(settled()).toBeNull();
  table.releaseWrites(ONLY);
  expect(settled()).toBe(':2\r\n');
});

test('a script restarts if it needs a busy latch to check a migrating slot', () => {
  table.publish(MIGRATING);
  latch.tryAcquire();
  expect(send(client, "EVAL return{redis.call('incr','b'),redis.pcall('incr','a')} 1 b")).toBeNull();
  latch.release();
  expect(settled()).toBe('*2\r\n:1\r\n:2\r\n');
});

test('a key that expires while its command waits counts as missing', () => {
  send(client, 'PEXPIRE a 10');
  table.publish(MIGRATING);
  send(client, 'INCR a');
  rig.nowMs += 10;
  expect(settled()).toBe(ASK);
});

test('a key that expires during its MIGRATE gets ASK only after the copy has arrived', () => {
  const interest = rig.workers[1].blocked.queues[SHARD].table;
  send(client, 'PEXPIRE a 10');
  table.publish(MIGRATING);
  const lock = interest.lock(Buffer.from('a'));
  rig.nowMs += 10;
  send(client, 'SET a 2');
  expect(settled()).toBeNull();
  interest.unlock(lock);
  expect(settled()).toBe(ASK);
});

test('a key that is not loaded yet does not count as missing', () => {
  table.publish(MIGRATING);
  rig.outside.setState(STATE.loading, true);
  expect(send(client, 'GET {a}late')).toMatch(/^-LOADING/);
  rig.outside.setState(STATE.loading, false);
});

test('ASKING survives a pause, but applies to only one command', () => {
  table.publish(IMPORTING);
  rig.outside.setState(STATE.pausedWrites, true);
  expect(send(client, 'ASKING', 'INCR a')).toBeNull();
  rig.outside.setState(STATE.pausedWrites, false);
  expect(settled()).toBe(':2\r\n');
  expect(send(client, 'INCR a')).toBe(MOVED);
});

test.each([
  [LOST, MOVED],
  [{ ...OWNED, isUp: false }, '-CLUSTERDOWN The cluster is down\r\n'],
  [{ ...OWNED, nodes: [node('1', [])] }, '-CLUSTERDOWN Hash slot not served\r\n'],
])('a blocked client keeps waiting in a migrating slot until the node stops serving it (%#)', (layout, error) => {
  send(client, 'BLPOP {a}list 0');
  table.publish(MIGRATING);
  expect(settled()).toBeNull();
  table.publish(layout);
  expect(settled()).toBe(error);
});

test('the session of CLIENT ONCE counts as a key of the request', () => {
  expect(send(client, 'CLIENT ONCE {b} 1', 'INCR a')).toMatch(/^-CROSSSLOT/);
  expect(send(client, 'CLIENT ONCE {a} 1', 'INCR a')).toBe(':2\r\n');
  table.publish(MIGRATING);
  expect(send(client, 'CLIENT ONCE {a}moved 1', 'INCR a')).toMatch(/^-TRYAGAIN/);
  table.publish(IMPORTING);
  send(client, 'ASKING', 'CLIENT ONCE {a} 1', 'INCR a');
  expect(settled()).toBe(':2\r\n');
});

test('a snapshot read of a slot that was acquired later fails instead of finding it empty', () => {
  table.publish(LOST);
  expect(send(client, 'CLIENT SNAPSHOT ON')).toMatch(/^[^-]/);
  table.publish(OWNED);
  expect(send(client, 'GET a')).toMatch(/^-SNAPSHOT/);
  expect(send(client, 'GET b')).toBe('$-1\r\n');
});

test('a redirection names the preferred endpoint, and the port for TLS', () => {
  table.publish(LOST);
  const prefer = (type: number) => rig.settings.change(() => new Map([['cluster-preferred-endpoint-type', type]]));
  other.session.isTls = true;
  const replies = [2, 1, 0].map((type) => {
    prefer(type);
    return send(other, 'GET a');
  });
  other.session.isTls = false;
  expect(replies).toEqual(['', 'db', '10.0.0.2'].map((host) => `-MOVED ${SLOT} ${host}:7001\r\n`));
});
