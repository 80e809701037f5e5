/** Tests CLIENT PAUSE, SLOWLOG and LATENCY across several workers. */
import { Redis } from 'ioredis';
import { afterAll, afterEach, beforeAll, describe, expect, test } from 'vitest';
import { serverUnderTest } from '../../support/server-command.ts';
import { ServerGroup, type ServerProcess } from '../../support/server-process.ts';
import { waitUntil } from '../../support/wait-until.ts';
import { SHAPES, startShape } from './client-shapes.ts';

const CLIENTS = 6;
const servers = new ServerGroup();
afterAll(() => servers.removeAll());

const isStock = serverUnderTest().kind === 'stock';

describe.each(SHAPES)('pauses and slow commands, reader $reader', (shape) => {
  let server: ServerProcess;
  let admin: Redis;
  const clients: Redis[] = [];
  beforeAll(async () => {
    server = await startShape(servers, shape, { options: { 'enable-debug-command': 'yes' } });
  });
  afterEach(() => {
    for (const client of clients.splice(0)) client.disconnect();
  });

  function connect(): Redis {
    const client = new Redis({ port: server.port, host: '127.0.0.1', retryStrategy: null });
    client.on('error', () => {}); // Errors are reported through each command's promise.
    clients.push(client);
    return client;
  }

  const infoField = async (name: string) =>
    new RegExp(`^${name}:(.*)\r$`, 'm').exec(await admin.info('everything'))?.[1];
  const blocked = (count: number) =>
    waitUntil(`${count} clients wait`, async () => (await infoField('blocked_clients')) === String(count));

  test('writes on all workers wait for UNPAUSE, reads do not, and the write of a killed client never runs', async () => {
    admin = connect();
    await admin.flushall();
    expect(await admin.call('CLIENT', 'PAUSE', '100000', 'WRITE')).toBe('OK');
    const writers = Array.from({ length: CLIENTS }, connect);
    let done = 0;
    const writes = writers.map((writer, i) => writer.set(`k${i}`, 'v').then(() => done++));
    const doomed = connect();
    const id = await doomed.client('ID');
    const lost = expect(doomed.set('doomed', 'v')).rejects.toThrow();
    await blocked(CLIENTS + 1);
    expect(await Promise.all(writers.map((_, i) => admin.get(`k${i}`)))).toEqual(writers.map(() => null));
    // Redis 7.0.15 crashes on this command.
    if (!isStock) expect(await admin.call('CLIENT', 'UNBLOCK', id).catch(() => 0)).toBe(0);
    expect(await admin.call('CLIENT', 'KILL', 'ID', id)).toBe(1);
    await lost;
    await blocked(CLIENTS);
    expect(done).toBe(0);
    expect(await admin.call('CLIENT', 'UNPAUSE')).toBe('OK');
    await Promise.all(writes);
    expect(await admin.exists(...writers.map((_, i) => `k${i}`))).toBe(CLIENTS);
    expect(await admin.get('doomed')).toBeNull();
  });

  test('a pause of all commands ends after its timeout', async () => {
    admin = connect();
    const others = Array.from({ length: CLIENTS }, connect);
    await Promise.all(others.map((other) => other.ping()));
    const began = performance.now();
    await admin.call('CLIENT', 'PAUSE', '200');
    await Promise.all(others.map((other) => other.ping()));
    expect(performance.now() - began).toBeGreaterThan(190);
  });

  test('expired keys are not deleted during a pause', async () => {
    admin = connect();
    await admin.flushall();
    const before = Number(await infoField('expired_keys'));
    // One transaction writes the keys and begins the pause, so that no key can expire in between.
    const transaction = admin.multi();
    for (let i = 0; i < 20; i++) transaction.set(`e${i}`, 'v', 'PX', 300);
    const replies = await transaction.call('CLIENT', 'PAUSE', '100000', 'WRITE').exec();
    expect(replies).toEqual(Array.from({ length: 21 }, () => [null, 'OK']));
    await waitUntil('they are gone', async () => (await admin.exists('e0', 'e1', 'e19')) === 0);
    expect(await admin.get('e5')).toBeNull();
    expect(await admin.dbsize()).toBe(20);
    expect(Number(await infoField('expired_keys'))).toBe(before);
    await admin.call('CLIENT', 'UNPAUSE');
    await waitUntil('they expire', async () => (await admin.dbsize()) === 0);
    expect(Number(await infoField('expired_keys'))).toBe(before + 20);
  });

  test('SLOWLOG has the slow commands of all workers in one order', async () => {
    admin = connect();
    const others = Array.from({ length: CLIENTS }, connect);
    await Promise.all(others.map((other, i) => other.client('SETNAME', `slow${i}`)));
    await admin.call('CONFIG', 'SET', 'slowlog-log-slower-than', '0');
    await admin.call('SLOWLOG', 'RESET');
    for (const other of others) await Promise.all([other.get('a'), other.get('b')]);
    await admin.call('CONFIG', 'SET', 'slowlog-log-slower-than', '-1');
    const entries = (await admin.call('SLOWLOG', 'GET', '-1')) as [number, number, number, string[], string, string][];
    const ids = entries.map(([entryId]) => entryId);
    expect(ids).toEqual(ids.map((_, i) => ids[0] - i));
    const gets = entries.filter((entry) => entry[3][0] === 'get').reverse();
    const wanted = others.flatMap((_, i) => [
      [['get', 'a'], `slow${i}`],
      [['get', 'b'], `slow${i}`],
    ]);
    expect(gets.map((entry) => [entry[3], entry[5]])).toEqual(wanted);
    for (const entry of gets) expect(entry[4]).toMatch(/^127\.0\.0\.1:\d+$/);
  });

  test.skipIf(isStock)('LATENCY records slow commands, and INFO shows the time per command', async () => {
    admin = connect();
    await admin.call('CONFIG', 'SET', 'latency-monitor-threshold', '20');
    await admin.call('DEBUG', 'SLEEP', '0.03');
    const latest = (await admin.call('LATENCY', 'LATEST')) as [string, number, number, number][];
    expect(latest.map(([event]) => event)).toEqual(['command']);
    expect(latest[0][2]).toBeGreaterThanOrEqual(30);
    expect(await admin.call('LATENCY', 'RESET')).toBe(1);
    expect(await admin.info('commandstats')).toMatch(/cmdstat_get:calls=\d+,usec=\d+,usec_per_call=\d+\.\d\d/);
    expect(await admin.info('latencystats')).toMatch(
      /latency_percentiles_usec_get:p50=[\d.]+,p99=[\d.]+,p99\.9=[\d.]+/,
    );
  });
});
