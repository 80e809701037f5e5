/** The memory of a snapshot is limited. At the limit, writes wait, reads continue, and the snapshot still finishes. */
import { afterEach, expect, test } from 'vitest';
import type { RespClient } from '../../support/resp-client.ts';
import { serverUnderTest } from '../../support/server-command.ts';
import { ServerGroup, type ServerProcess } from '../../support/server-process.ts';
import { waitUntil } from '../../support/wait-until.ts';
import { describeSkein } from '../crash/data-files.ts';

const servers = new ServerGroup();
afterEach(() => servers.removeAll());

const KEYS = 6_000;
const BOUND_BYTES = 1.5 * 2 ** 20;
/** The limit may be exceeded by work that had already begun, and by the snapshot's bookkeeping. */
const OVERRUN_BYTES = 2 ** 20;
const WRITERS = 6;
const value = (key: number, round: number) => `${round}:${key}:`.padEnd(600, 'x');

async function infoNumber(client: RespClient, field: string): Promise<number> {
  const text = String(await client.call('INFO', 'persistence'));
  return Number(new RegExp(`^${field}:(\\d+)`, 'm').exec(text)?.[1]);
}

async function fill(client: RespClient): Promise<void> {
  for (let first = 0; first < KEYS; first += 1000)
    await Promise.all(
      Array.from({ length: 1000 }, (_, i) => client.call('SET', `k:${first + i}`, value(first + i, 0))),
    );
}

/** Writes its share of the keys repeatedly until `stop` returns true. */
async function writeStorm(server: ServerProcess, share: number, stop: () => boolean): Promise<void> {
  const client = await server.connect();
  for (let round = 1; !stop(); round++)
    for (let key = share; key < KEYS && !stop(); key += WRITERS)
      expect(await client.call('SET', `k:${key}`, value(key, round))).toBe('OK');
  client.close();
}

describeSkein('the memory of a snapshot', () => {
  test('at the limit writes wait, reads are served, and the file is a point-in-time snapshot', async () => {
    const start = {
      command: serverUnderTest(),
      options: { save: '' },
      skeinOptions: { workers: 2, shards: 2, 'snapshot-memory': BOUND_BYTES },
    };
    const server = await servers.start(start);
    const client = await server.connect();
    await fill(client);
    // Keep the snapshot slow until a write has to wait, so that the test does not depend on the writers' speed.
    await client.must('CONFIG', 'SET', 'rdb-key-save-delay', 20_000);
    await client.must('BGSAVE');
    let over = false;
    const storm = Array.from({ length: WRITERS }, (_, share) => writeStorm(server, share, () => over));
    let max = 0;
    let waited = 0;
    while ((await infoNumber(client, 'rdb_bgsave_in_progress')) === 1) {
      max = Math.max(max, await infoNumber(client, 'current_cow_size'));
      waited = Math.max(waited, await infoNumber(client, 'snapshot_waiting_writes'));
      expect(String(await client.call('GET', 'k:7')).length).toBe(600);
      if (waited > 0) await client.must('CONFIG', 'SET', 'rdb-key-save-delay', 100);
    }
    const throttledWrites = await infoNumber(client, 'snapshot_throttled_writes');
    await client.must('SET', 'after', 'it goes on');
    over = true;
    await Promise.all(storm);
    expect(waited).toBeGreaterThan(0);
    expect(max).toBeGreaterThan(BOUND_BYTES / 2);
    expect(max).toBeLessThan(BOUND_BYTES + OVERRUN_BYTES);
    expect(await infoNumber(client, 'snapshot_throttled')).toBeGreaterThan(0);
    expect(throttledWrites).toBeGreaterThan(0);
    await waitUntil('no write waits', async () => (await infoNumber(client, 'snapshot_waiting_writes')) === 0);
    await server.kill();
    const again = await servers.start({ ...start, directory: server.directory });
    const reader = await again.connect();
    expect(await reader.call('DBSIZE')).toBe(KEYS);
    for (let key = 0; key < KEYS; key += 7) expect(await reader.call('GET', `k:${key}`)).toBe(value(key, 0));
  });

  test('overwriting a huge value waits at the limit, but writes that copy no old value do not', async () => {
    const start = { command: serverUnderTest(), skeinOptions: { shards: 1, 'snapshot-memory': '8mb' } };
    const server = await servers.start(start);
    const [client, writer] = [await server.connect(), await server.connect()];
    const huge = (fill: string) => Buffer.alloc(17 * 2 ** 20, fill);
    await fill(client);
    await writer.must('SET', 'huge', huge('a'));
    await client.must('CONFIG', 'SET', 'rdb-key-save-delay', 10_000_000);
    await client.must('BGSAVE');
    for (const words of [
      ['new', huge('b')],
      ['new', huge('b')],
      ['huge', huge('b'), 'NX'],
    ])
      await writer.must('SET', ...words);
    const replaced = writer.must('SET', 'huge', huge('c'));
    await waitUntil('the write waits', async () => (await infoNumber(client, 'snapshot_waiting_writes')) === 1);
    expect(String(await client.must('GETRANGE', 'huge', 0, 0))).toBe('a');
    await client.must('CONFIG', 'SET', 'rdb-key-save-delay', 0);
    await replaced;
    expect(String(await client.must('GETRANGE', 'huge', 0, 0))).toBe('c');
    await waitUntil('the snapshot', async () => (await infoNumber(client, 'rdb_bgsave_in_progress')) === 0);
    expect(await infoNumber(client, 'rdb_last_cow_size')).toBeLessThan(BOUND_BYTES);
  });

  test('aborting a snapshot resumes the waiting writes', async () => {
    const start = {
      command: serverUnderTest(),
      options: { save: '', appendonly: 'yes' },
      skeinOptions: { workers: 2, 'snapshot-memory': 100_000 },
    };
    const server = await servers.start(start);
    const client = await server.connect();
    await fill(client);
    await client.must('CONFIG', 'SET', 'rdb-key-save-delay', 10_000_000);
    await client.must('BGREWRITEAOF');
    let over = false;
    const storm = Array.from({ length: WRITERS }, (_, share) => writeStorm(server, share, () => over));
    await waitUntil('writes wait', async () => (await infoNumber(client, 'snapshot_waiting_writes')) === WRITERS);
    await client.must('CONFIG', 'SET', 'appendonly', 'no');
    await client.must('SET', 'after', 'it goes on');
    over = true;
    await Promise.all(storm);
  });
});
