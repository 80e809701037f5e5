/** Arrays move between Skein and Redis 8.8 in files, by replication and with `skein migrate`. */
import { cpSync, mkdtempSync, renameSync, rmSync } from 'node:fs';
import { join } from 'node:path';
import * as fc from 'fast-check';
import { createClient } from 'redis-6';
import { afterEach, expect, test } from 'vitest';
import { ARRAY_KEYS, arrayWrite, LAST_INDEX } from '../e2e/differential/array-arbitraries.ts';
import { skein, urlOf } from '../e2e/moving/moved-data.ts';
import { untilShown } from '../e2e/replication/info-waits.ts';
import { describeWith } from '../support/describe-with.ts';
import { PROPERTY_SEED } from '../support/property-seed.ts';
import type { RespClient } from '../support/resp-client.ts';
import { referenceServer, SKEIN } from '../support/server-command.ts';
import { type Options, ServerGroup, type ServerProcess } from '../support/server-process.ts';
import { waitUntil } from '../support/wait-until.ts';

const [REDIS, VALKEY] = [referenceServer('redis-8.8'), referenceServer('valkey-9.1')];
const DIRECTIONS = [
  ['Redis', 'Skein'],
  ['Skein', 'Redis'],
] as const;

const servers = new ServerGroup();
afterEach(() => servers.removeAll());

async function start(name: 'Redis' | 'Skein' | 'Valkey', options: Options = {}, directory?: string) {
  const command = { Redis: REDIS!, Skein: SKEIN, Valkey: VALKEY! }[name];
  const server = await servers.start({ command, options, directory, skeinOptions: { workers: 1, shards: 1 } });
  return [server, await server.connect()] as [ServerProcess, RespClient];
}

/** Changes the arrays at random, and restores a copy of one. */
async function write(client: RespClient, round: number): Promise<void> {
  await client.pipeline(await fc.sample(arrayWrite, { numRuns: 300, seed: PROPERTY_SEED + round }));
  await client.must('ARSET', 'a', 2n ** 60n, round, 0.07, 'short', 'a longer text '.repeat(9));
  await client.must('RESTORE', `restored ${round}`, 0, (await client.must('DUMP', 'a')) as string);
}

async function contents(client: RespClient): Promise<string[]> {
  const looks = [...ARRAY_KEYS, 'restored 0', 'restored 1'].flatMap((key) => [
    ['ARSCAN', key, 0, LAST_INDEX],
    ['ARNEXT', key],
  ]);
  return (await client.pipelineRaw(looks)).map((reply) => reply.toString('latin1'));
}

async function follow(replica: RespClient, master: ServerProcess): Promise<void> {
  await replica.must('REPLICAOF', '127.0.0.1', master.port);
  await untilShown(replica, /master_link_status:up/);
}

/** Waits until the replica has applied all that the master has received. */
async function caughtUp(master: RespClient, replica: RespClient): Promise<void> {
  await master.must('SET', 'last', 1);
  await waitUntil('the last write', async () => (await replica.call('GET', 'last')) === '1');
}

describeWith([REDIS?.program ?? 'redis-8.8', VALKEY?.program ?? 'valkey-9.1'], 'arrays', () => {
  test.each(DIRECTIONS)('in the RDB file and the AOF of %s are loaded by %s', async (from, to) => {
    const [source, client] = await start(from, { appendonly: 'yes', appendfsync: 'always' });
    await write(client, 0);
    await client.must('BGREWRITEAOF');
    await untilShown(client, /^(?=.*aof_rewrite_in_progress:0)(?=.*aof_rewrites:[1-9])/s);
    await write(client, 1);
    await client.must('SAVE');
    const expected = await contents(client);
    for (const file of ['dump.rdb', 'appendonlydir']) {
      const directory = mkdtempSync(join(source.directory, 'copy-'));
      cpSync(join(source.directory, file), join(directory, file), { recursive: true });
      const isAof = file !== 'dump.rdb';
      if (isAof && from === 'Skein') {
        // Redis reads Skein's append-only files only after an export.
        const rdb = join(directory, 'exported.rdb');
        const { code, text } = await skein('export', '--dir', directory, '--for', 'redis-8', '--rdb', rdb);
        expect(code, text).toBe(0);
        rmSync(join(directory, file), { recursive: true });
        renameSync(rdb, join(directory, 'dump.rdb'));
      }
      const [loader, loaded] = await start(to, { appendonly: isAof && from === 'Redis' ? 'yes' : 'no' }, directory);
      expect(await contents(loaded), file).toEqual(expected);
      await loader.stop();
    }
  });

  test.each(DIRECTIONS)('replicate from %s to %s', async (from, to) => {
    const [[server, master], [, replica]] = [await start(from), await start(to)];
    await write(master, 0);
    await follow(replica, server);
    await write(master, 1);
    await caughtUp(master, replica);
    expect(await contents(replica)).toEqual(await contents(master));
  });

  test.each(DIRECTIONS)('move from %s to %s with skein migrate', async (from, to) => {
    const [source, atSource] = await start(from);
    await write(atSource, 0);
    for (const method of ['scan', 'replica']) {
      const [target, atTarget] = await start(to);
      const urls = ['--from', urlOf(source), '--to', urlOf(target)];
      const { code, text } = await skein('migrate', ...urls, '--method', method, '--hand-over');
      expect(code, text).toBe(0);
      expect(await contents(atTarget)).toEqual(await contents(atSource));
      await atSource.must('CLIENT', 'UNPAUSE');
    }
  });

  test('are counted as omissions for a Valkey replica, while a Skein replica of the same stream gets them', async () => {
    const [[server, master], [, valkey], [, own]] = [await start('Skein'), await start('Valkey'), await start('Skein')];
    await follow(valkey, server);
    await follow(own, server);
    await write(master, 0);
    await caughtUp(master, valkey);
    await caughtUp(master, own);
    expect(await contents(own)).toEqual(await contents(master));
    expect(await valkey.must('EXISTS', 'a', 'restored 0')).toBe(0);
    expect(await master.must('INFO', 'stats')).toMatch(/dialect_omissions:\d{3}/);
    await waitUntil('the warning', () => /arrays or module commands were omitted/.test(server.log()));
  });

  test('stay at the source if MIGRATE or skein migrate targets Valkey, which also rejects a snapshot with one', async () => {
    const [[source, atSource], [target, atTarget]] = [await start('Skein'), await start('Valkey')];
    await atSource.must('ARSET', 'a', 0, 'x');
    await expect(atSource.must('MIGRATE', '127.0.0.1', target.port, 'a', 0, 5000)).rejects.toThrow(/Bad data format/);
    const { code, text } = await skein('migrate', '--from', urlOf(source), '--to', urlOf(target), '--accept-losses');
    expect([code, text]).toEqual([1, expect.stringContaining('cannot read the type of 1 key')]);
    await atTarget.must('REPLICAOF', '127.0.0.1', source.port);
    await waitUntil('the rejection', () => /Unknown (RDB encoding )?type/i.test(target.log()));
    expect(await atSource.must('ARGET', 'a', 0)).toBe('x');
  });

  test.each([2, 3] as const)("give node-redis's commands the results of Redis, in RESP%i", async (RESP) => {
    const results: unknown[][] = [];
    for (const name of ['Redis', 'Skein'] as const) {
      const [server] = await start(name);
      const client = await createClient({ url: urlOf(server), RESP }).connect();
      const calls = [
        client.arSet('a', 3, ['1.5', 'Two', '4']),
        client.arMSet('a', { 40: 'far', 41: '8' }),
        client.arSeek('a', 7),
        client.arInsert('a', ['x', 'y']),
        client.arRing('ring', 2, ['a', 'b', 'c']),
        client.arLastItems('ring', 2, { REV: true }),
        ...[client.arGet('a', 4), client.arMGet('a', [0, 3]), client.arGetRange('a', 9, 2)],
        client.arScan('a', 0, 99, { LIMIT: 4 }),
        client.arGrep('a', '-', '+', [['RE', '^t']], { NOCASE: true }),
        client.arGrepWithValues('a', '+', '-', [['GLOB', '?']]),
        ...[client.arOp('a', 0, 99, 'SUM'), client.arOp('a', 0, 99, 'MATCH', 'x')],
        ...[client.arDel('a', [3, 6]), client.arDelRange('a', [[41, 50]])],
        ...[client.arCount('a'), client.arLen('a'), client.arNext('a')],
        client.arInfo('a', { FULL: true }).then((info) => Object.entries(info).map(([n, v]) => [n, typeof v])),
      ];
      results.push(await Promise.all(calls));
      client.destroy();
    }
    expect(results[1]).toEqual(results[0]);
  });
});
