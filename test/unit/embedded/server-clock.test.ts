import { mock } from 'node:test';
import { inspect } from 'node:util';
import { Redis } from 'ioredis';
import { afterAll, afterEach, beforeAll, describe, expect, onTestFinished, test, vi } from 'vitest';
import { ioredisOptions } from '../../../src/embedded/adapters/ioredis-connector.ts';
import { createServer } from '../../../src/embedded/embedded-server.ts';
import type { SkeinServer } from '../../../src/embedded/program-api.ts';
import { SharedClock } from '../../../src/embedded/shared-clock.ts';
import { realNow } from '../../../src/env/real-time.ts';

const YEAR_2001 = Date.UTC(2001, 0, 1);
const isAscending = ([before, time, after]: number[]): boolean => before <= time && time <= after;
const DAY_MS = 86_400_000;

describe.each([{ ownThread: false }, { ownThread: true }])('the clock with %o', (options) => {
  let server: SkeinServer;
  let client: Redis;
  let waiter: Redis;

  async function blockedClients(): Promise<number> {
    return Number(/blocked_clients:(\d+)/.exec(await client.info('clients'))![1]);
  }

  /** Sends BLPOP, and resolves once the client is blocked in the server. */
  async function block(seconds: number): Promise<{ reply: Promise<unknown> }> {
    const reply = waiter.blpop('jobs', seconds).catch((error) => error);
    while ((await blockedClients()) === 0);
    return { reply };
  }

  beforeAll(async () => {
    server = await createServer({ ...options, clock: 'fake-timers' });
    client = new Redis(ioredisOptions(server));
    waiter = client.duplicate();
  });
  afterEach(async () => {
    vi.useRealTimers();
    mock.timers.reset();
    await server.clock.reset();
    await client.flushall();
  });
  afterAll(async () => {
    await Promise.all([client.quit(), waiter.quit()]);
    await server.close();
  });

  test('stands still when it is frozen, and moves by exactly what is added', async () => {
    await server.clock.freeze(new Date(YEAR_2001));
    await client.set('k', 'v', 'PX', 2);
    const { reply } = await block(0.002);
    // Let real time pass, during which the server's periodic tasks keep running.
    for (const end = realNow() + 10; realNow() < end;) await client.ping();
    expect(await client.time()).toEqual([String(YEAR_2001 / 1000), '0']);
    await server.clock.advance(1);
    expect([await client.pttl('k'), await blockedClients()]).toEqual([1, 1]);
    await server.clock.advance(2);
    expect([await client.dbsize(), await reply, server.clock.now()]).toEqual([0, null, YEAR_2001 + 3]);
  });

  test('advance() waits for a mass expiry, although commands make the server pause its maintenance', async () => {
    await client.eval("for i = 1, 30000 do redis.call('SET', i, 'v', 'EX', 60) end", 0);
    let isAdvancing = true;
    const pinging = (async () => {
      while (isAdvancing) await waiter.ping();
    })();
    await server.clock.advance(61_000);
    isAdvancing = false;
    expect(await client.dbsize()).toBe(0);
    await pinging;
  });

  test('continues from the time that was set, and returns to the system time after reset()', async () => {
    await server.clock.freeze();
    await server.clock.set(YEAR_2001);
    await server.clock.unfreeze();
    while (server.clock.now() === YEAR_2001) await client.ping();
    expect(server.clock.now() - YEAR_2001).toBeLessThan(DAY_MS);
    const { reply } = await block(3600);
    await server.clock.reset();
    expect([Date.now() - 1000, server.clock.now(), Date.now() + 1000]).toSatisfy(isAscending);
    await client.rpush('jobs', 'a');
    expect(await reply).toEqual(['jobs', 'a']);
  });

  test('a blocked command times out after its remaining time when the clock is advanced', async () => {
    const { reply } = await block(3600.05);
    await server.clock.advance(3_600_000);
    expect(await reply).toBe(null);
  });

  test.each([5, DAY_MS])('going back by %i ms restores no expired key, and new expiry times are exact', async (ms) => {
    vi.useFakeTimers();
    await client.set('old', 'v', 'PX', 1);
    vi.advanceTimersByTime(ms);
    await client.ping();
    await server.clock.advance(0);
    vi.setSystemTime(Date.now() - ms);
    await client.set('new', 'v', 'PX', 100);
    expect([await client.get('old'), await client.pexpiretime('new')]).toEqual([null, Date.now() + 100]);
  });

  test('follows fake timers installed after startup, and the system time once they are removed', async () => {
    await client.set('k', 'v', 'EX', 3600);
    const { reply } = await block(3600);
    vi.useFakeTimers();
    vi.advanceTimersByTime(3_601_000);
    // The server must detect the clock jump by itself, without receiving a command.
    expect(await reply).toBe(null);
    expect(await client.get('k')).toBe(null);
    expect(vi.getTimerCount()).toBe(0);
    vi.useRealTimers();
    expect([Date.now() - 2000, Number((await client.time())[0]) * 1000, Date.now() + 1000]).toSatisfy(isAscending);
  });

  test('deletes expired keys by itself under fake timers', async () => {
    vi.useFakeTimers({ now: YEAR_2001 });
    await client.set('k', 'v', 'EX', 60);
    vi.advanceTimersByTime(61_000);
    while ((await client.dbsize()) > 0);
  });

  test('follows the timers of node:test, which begin in 1970', async () => {
    mock.timers.enable({ apis: ['Date'] });
    await client.set('k', 'v', 'EX', 60);
    const id = await client.xadd('events', '*', 'a', '1');
    mock.timers.tick(59_999);
    expect([id, await client.pttl('k')]).toEqual(['0-1', 1]);
    mock.timers.tick(2);
    expect(await client.get('k')).toBe(null);
  });

  test('rejects an infinite, invalid or negative time, and an unknown clock option', async () => {
    const refusal = { code: 'SKEIN_OUT_OF_RANGE' };
    await expect(server.clock.advance(Number.POSITIVE_INFINITY)).rejects.toMatchObject(refusal);
    await expect(server.clock.set(new Date('never'))).rejects.toMatchObject(refusal);
    await expect(server.clock.freeze(-1)).rejects.toMatchObject(refusal);
    await expect(createServer({ ...options, clock: 'fake' as never })).rejects.toThrow("'fake-timers'");
  });
});

test("without clock: 'fake-timers', fake timers do not move the clock", async () => {
  await using server = await createServer();
  vi.useFakeTimers({ now: YEAR_2001 });
  const nowMs = server.clock.now();
  vi.useRealTimers();
  expect(nowMs).toBeGreaterThan(YEAR_2001 + DAY_MS);
});

test("with clock: 'fake-timers', in-process clients get their replies before the next event loop turn", async () => {
  await using server = await createServer({ clock: 'fake-timers' });
  const client = new Redis({ ...ioredisOptions(server), retryStrategy: null });
  await client.ping();
  const work = async () => [await client.incr('n'), await server.db.async.incr('n'), await client.incr('n')];
  expect(await Promise.race([work(), new Promise(setImmediate)])).toEqual([1, 2, 3]);
});

test("with clock: 'fake-timers', building an HNSW graph does not block the event loop", async () => {
  await using server = await createServer({ clock: 'fake-timers' });
  for (let i = 0; i < 1500; i++)
    server.db.vadd('v', `${i}`, { values: Array.from({ length: 8 }, Math.random), ef: 16 });
  const backlogs = new Set<unknown>();
  while (!backlogs.has(0)) {
    await new Promise(setImmediate);
    backlogs.add((server.db.call('VINFO', 'v') as Record<string, unknown>)['hnsw-backlog']);
  }
  expect(backlogs.size).toBeGreaterThan(5);
});

test('replacing the global Date class affects neither log timestamps nor timefmt in queries', async () => {
  const lines: string[] = [];
  await using server = await createServer({ 'enable-debug-command': 'yes', log: (line) => lines.push(line) });
  await server.clock.freeze(YEAR_2001 + 9 * DAY_MS);
  await server.db.async.call('FT.CREATE', 'index', 'SCHEMA', 'at', 'NUMERIC', 'SORTABLE');
  server.db.hset('k', { at: YEAR_2001 / 1000 });
  vi.stubGlobal('Date', class {});
  onTestFinished(() => void vi.unstubAllGlobals());
  await server.db.async.call('DEBUG', 'LOG', 'a line');
  const rows = await server.db.async.call('FT.AGGREGATE', 'index', '*', 'APPLY', 'timefmt(@at)', 'AS', 'text');
  vi.unstubAllGlobals();
  expect(lines.at(-1)).toMatch(/Jan 2001 .*a line/);
  expect(inspect(rows, { depth: null })).toContain('2001-01-01T00:00:00Z');
});

test('a SharedClock reader sees the time of the writer, and the previous time during a write', () => {
  const writer = new SharedClock();
  const reader = new SharedClock(writer.memory);
  writer.write(YEAR_2001, true, true);
  expect([reader.wallMs(), reader.monotonicMs()]).toEqual([YEAR_2001, writer.monotonicMs()]);
  writer.write(YEAR_2001 + 1, true, true);
  new Int32Array(writer.memory)[0]--;
  expect(reader.wallMs()).toBe(YEAR_2001);
});
