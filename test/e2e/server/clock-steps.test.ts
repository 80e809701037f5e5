/** Steps the system clock of servers back and forward. CLOCK_STEP_KEYS sets how many keys a step expires. */
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, afterEach, expect, test } from 'vitest';
import type { RespClient } from '../../support/resp-client.ts';
import { SKEIN } from '../../support/server-command.ts';
import { freePort, type Options, ServerGroup } from '../../support/server-process.ts';
import { waitUntil } from '../../support/wait-until.ts';
import { RaftGroup } from '../raft/raft-group.ts';
import { haveSameDigest, untilShown } from '../replication/info-waits.ts';

const KEYS = Number(process.env['CLOCK_STEP_KEYS'] ?? 10_000);
const HOUR = 3_600_000;
const directory = mkdtempSync(join(tmpdir(), 'skein-clock-'));
const servers = new ServerGroup();
const groups: RaftGroup[] = [];
let clocks = 0;

afterEach(() => Promise.all([servers.removeAll(), ...groups.splice(0).map((group) => group.removeAll())]));
afterAll(() => rmSync(directory, { recursive: true }));

/** Controls the system clock of the servers that are started with the options in `start`. */
class ShiftedClock {
  private readonly path = join(directory, `shift-${clocks++}`);
  readonly start = {
    env: { CLOCK_SHIFT_FILE: this.path },
    nodeOptions: ['--import', new URL('shifted-clock.ts', import.meta.url).href],
  };

  constructor() {
    writeFileSync(this.path, new Float64Array(1));
  }

  set(shiftMs: number): void {
    writeFileSync(this.path, Float64Array.of(shiftMs), { flag: 'r+' });
  }
}

function start(clock: ShiftedClock, options: Options = {}) {
  const skeinOptions = { workers: 2, shards: 4, 'enable-debug-command': 'yes' };
  return servers.start({ command: SKEIN, options, skeinOptions, ...clock.start });
}

/**
 * Writes a key and a hash field with a TTL of 200 ms, and waits until both have expired for `writer` and all `readers`.
 */
async function expectPunctualExpiry(writer: RespClient, readers: RespClient[] = [writer]): Promise<void> {
  await writer.must('SET', 'lock', 'me', 'PX', 200);
  await writer.must('HSETEX', 'hash', 'PX', 200, 'FIELDS', 1, 'field', 'v');
  for (const reader of [writer, ...readers])
    await waitUntil('the expiry', async () => (await reader.must('EXISTS', 'lock', 'hash')) === 0);
}

/**
 * Writes KEYS keys with a TTL of one hour, then sets the clock a year ahead for one command. The keys are left expired
 * but not yet deleted.
 */
async function expireByWrongClock(client: RespClient, clock: ShiftedClock): Promise<void> {
  const fill = "for i = ARGV[1], ARGV[1] + 9999 do redis.call('SET', 'old:' .. i, 'v', 'EX', 3600) end";
  for (let first = 0; first < KEYS; first += 10_000) await client.must('EVAL', fill, 0, first);
  await client.must('DEBUG', 'SET-ACTIVE-EXPIRE', 0);
  clock.set(365 * 24 * HOUR);
  expect(await client.must('KEYS', 'old:1')).toEqual([]);
  clock.set(0);
}

test('keys expired by a wrong clock stay expired, and new keys expire on time: on master and replica, and after a restart', async () => {
  const [clock, replicaClock] = [new ShiftedClock(), new ShiftedClock()];
  const master = await start(clock, { appendonly: 'yes' });
  const replica = await start(replicaClock, { replicaof: ['127.0.0.1', master.port] });
  const [client, reader] = [await master.connect(), await replica.connect()];
  await untilShown(reader, /master_link_status:up/);
  await expireByWrongClock(client, clock);
  expect(await client.must('MSETEX', 3, 'a', 1, 'b', 1, 'c', 1, 'EX', 600)).toBe(1);
  expect(await client.must('EXISTS', 'old:1', 'old:2', 'old:3', 'old:4', 'a', 'b', 'c')).toBe(3);
  await waitUntil('the deletions', async () => (await client.must('DBSIZE')) === 3);
  await client.must('DEBUG', 'SET-ACTIVE-EXPIRE', 1);

  for (const one of [clock, replicaClock]) one.set(-HOUR);
  await client.must('SET', 'lease', 'me', 'EX', 600);
  await client.must('WAIT', 1, 0);
  expect(await reader.must('TTL', 'lease')).toBeGreaterThan(400);
  await expectPunctualExpiry(client, [reader]);
  await waitUntil('equal data', () => haveSameDigest(client, reader));

  await master.kill();
  const again = await servers.add(await master.restart()).connect();
  expect(await again.must('DBSIZE')).toBe(4);
  expect(await again.must('TTL', 'lease')).toBeLessThanOrEqual(600);
}, 300_000);

test('a writable replica deletes its own keys that a wrong clock has expired', async () => {
  const clock = new ShiftedClock();
  const replica = await start(clock, { replicaof: ['127.0.0.1', await freePort()], 'replica-read-only': 'no' });
  const client = await replica.connect();
  await client.must('SET', 'own', 'v', 'EX', 600);
  await client.must('DEBUG', 'SET-ACTIVE-EXPIRE', 0);
  clock.set(HOUR);
  expect(await client.must('GET', 'own')).toBeNull();
  clock.set(0);
  await client.must('DEBUG', 'SET-ACTIVE-EXPIRE', 1);
  await waitUntil('the deletion', async () => (await client.must('DBSIZE')) === 0);
});

test('under Raft the leader deletes what its wrong clock has expired, and keys expire on time after a step of all clocks', async () => {
  const group = new RaftGroup();
  groups.push(group);
  const memberClocks = [new ShiftedClock(), new ShiftedClock()];
  for (const clock of memberClocks) await group.add({}, clock.start);
  await group.untilVoters(2);
  const leader = await group.leader();
  const [follower] = group.others(leader);
  const [client, reader] = [await leader.connect(), await follower.connect()];
  await reader.must('READONLY');
  await expireByWrongClock(client, memberClocks[group.nodes.indexOf(leader)]);
  await client.must('SET', 'a', 1, 'EX', 600);
  await waitUntil('the deletions', async () => (await client.must('DBSIZE')) === 1);
  await client.must('DEBUG', 'SET-ACTIVE-EXPIRE', 1);

  for (const clock of memberClocks) clock.set(-HOUR);
  await client.must('SET', 'lease', 'me', 'EX', 600);
  await group.untilApplied();
  expect(await reader.must('TTL', 'lease')).toBeGreaterThan(400);
  await expectPunctualExpiry(client, [reader]);
  await group.takeOver(follower);
  expect(await reader.must('DBSIZE')).toBe(2);
  expect(await reader.must('TTL', 'lease')).toBeLessThanOrEqual(600);
  await expectPunctualExpiry(reader);
}, 300_000);

test('a backward clock step extends no timeout, pause or save point, and TIME follows it', async () => {
  const clock = new ShiftedClock();
  const server = await start(clock);
  const [client, blocked, idle] = [await server.connect(), await server.connect(), await server.connect()];
  await client.must('SET', 'used', 'v');
  await idle.must('PING');
  const popped = blocked.call('BLPOP', 'nothing', 1);
  await client.must('CLIENT', 'PAUSE', 1000, 'WRITE');
  clock.set(-HOUR);
  const [seconds] = (await client.must('TIME')) as string[];
  expect(Number(seconds) * 1000).toBeLessThan(Date.now() - HOUR / 2);
  expect(await client.must('OBJECT', 'IDLETIME', 'used')).toBeLessThan(600);
  await client.must('SET', 'paused', 'v');
  expect(await popped).toBeNull();
  await client.must('CONFIG', 'SET', 'save', '1 1', 'timeout', 1);
  await idle.closed;
  await waitUntil('the snapshot', () => server.log().includes('DB saved on disk'));
});

test('a forward clock step ends no timeout or pause, and ages no key, client or replica', async () => {
  const clock = new ShiftedClock();
  const master = await start(clock, { timeout: 600, 'min-replicas-max-lag': 600, 'repl-timeout': 600 });
  const replica = await start(clock, { replicaof: ['127.0.0.1', master.port], 'repl-timeout': 600 });
  const [client, blocked, idle] = [await master.connect(), await master.connect(), await master.connect()];
  const reader = await replica.connect();
  await untilShown(reader, /master_link_status:up/);
  await client.must('SET', 'used', 'v');
  await idle.must('PING');
  const popped = blocked.call('BLPOP', 'list', 600);
  await waitUntil('the wait', async () => /blocked_clients:1/.test(String(await client.must('INFO', 'clients'))));
  await client.must('CLIENT', 'PAUSE', 600_000, 'WRITE');
  clock.set(HOUR);
  const info = `${await client.must('INFO')}${await reader.must('INFO')}${await client.must('CLIENT', 'LIST')}`;
  expect(info).not.toMatch(/(uptime_in_seconds:|seconds_ago:|lag=|age=|idle=)\d{4}/);
  expect(await client.must('INFO', 'clients')).toMatch(/paused_timeout_milliseconds:[1-9]/);
  expect(await client.must('OBJECT', 'IDLETIME', 'used')).toBeLessThan(600);
  await client.must('CLIENT', 'UNPAUSE');
  // This timeout fires the timer of all blocked clients, and is longer than one cycle of the periodic tasks.
  await Promise.all([client.must('BLPOP', 'nothing', 1.2), (await master.connect()).must('BLPOP', 'nothing', 1.2)]);
  await client.must('RPUSH', 'list', 'x');
  expect(await popped).toEqual(['list', 'x']);
  expect(await idle.must('PING')).toBe('PONG');
});
