/**
 * Tests commands and types that Redis 7.0 does not know. A Skein replica gets all of them; a Redis replica gets what it
 * can read.
 */

import { randomBytes } from 'node:crypto';
import * as fc from 'fast-check';
import { afterAll, beforeAll, expect, test } from 'vitest';
import { describeWith } from '../../support/describe-with.ts';
import type { Reply } from '../../support/reply-reader.ts';
import type { RespClient } from '../../support/resp-client.ts';
import { SKEIN, STOCK } from '../../support/server-command.ts';
import { ServerGroup } from '../../support/server-process.ts';
import { waitUntil } from '../../support/wait-until.ts';
import { fromRows, type Words } from '../differential/arbitrary-parts.ts';
import { newerCommands } from '../differential/newer-arbitraries.ts';
import { NEWER_STREAMS } from '../differential/newer-stream-arbitraries.ts';
import { untilApplied } from './info-waits.ts';

const RUNS = Number(process.env['REPLICATION_RUNS'] ?? 20);
const FAR = 4_000_000_000_000;

/** The copies are in other shards, so they are replicated as RESTORE. */
const NEWER_VALUES = [
  `HSETEX h PXAT ${FAR} FIELDS 2 f 1 g 2`,
  'HSETEX h KEEPTTL FIELDS 2 f 3 new 4',
  'HPERSIST h FIELDS 1 g',
  'COPY h {b}h',
  'XADD s 1-1 f 1',
  'XADD s IDMP producer one * f 2',
  'XGROUP CREATE s g 0',
  'XREADGROUP GROUP g nacked STREAMS s >',
  'XNACK s g FAIL IDS 1 1-1',
  'COPY s {a}s',
];

describeWith(['redis-server'], 'newer records', () => {
  const servers = new ServerGroup();
  let master: RespClient;
  let skein: RespClient;
  let stock: RespClient;

  beforeAll(async () => {
    const options = { 'enable-debug-command': 'yes' };
    const first = await servers.start({
      command: SKEIN,
      options,
      skeinOptions: { workers: 2, shards: 4, 'repl-dialect': 'redis-7' },
    });
    const following = { ...options, replicaof: ['127.0.0.1', first.port] };
    master = await first.connect();
    skein = await (await servers.start({ command: SKEIN, options: following })).connect();
    stock = await (await servers.start({ command: STOCK, options: following })).connect();
    await master.must('WAIT', 2, 0);
  });
  afterAll(() => servers.removeAll());

  const expectNoErrors = async (): Promise<void> => {
    await untilApplied(master, skein, stock);
    expect(await stock.must('INFO', 'stats')).toContain('unexpected_error_replies:0');
  };

  const expectNewerValues = async (): Promise<void> => {
    await expectNoErrors();
    for (const key of ['h', '{b}h']) {
      expect(await skein.must('HPEXPIRETIME', key, 'FIELDS', 3, 'f', 'g', 'new')).toEqual([FAR, -1, -1]);
      expect(await stock.must('HMGET', key, 'f', 'g', 'new')).toEqual(['3', '2', '4']);
    }
    for (const key of ['s', '{a}s']) {
      expect(await skein.must('XINFO', 'STREAM', key)).toEqual(await master.must('XINFO', 'STREAM', key));
      expect(await skein.must('XPENDING', key, 'g')).toEqual(await master.must('XPENDING', key, 'g'));
      expect(await stock.must('XPENDING', key, 'g', '-', '+', 10)).toHaveLength(2);
    }
  };

  test('field expiry, producer ids and nacked entries replicate through the stream and a snapshot', async () => {
    for (const line of NEWER_VALUES) await master.must(...line.split(' '));
    await expectNewerValues();
    await master.must('DEBUG', 'CHANGE-REPL-ID');
    await waitUntil('both synchronize', async () => String(await master.must('INFO')).includes('sync_full:4'));
    await expectNewerValues();
  });

  test('commands with 5 MiB values replicate to Skein and Redis, including the newer HSETEX', async () => {
    const value = randomBytes(5 * 2 ** 20);
    await master.must('SET', 'plain', value, 'EX', 1000);
    await master.must('HSETEX', 'timed', 'PXAT', FAR, 'FIELDS', 1, 'f', value);
    for (const key of ['plain', 'timed'])
      await master.must('RESTORE', `${key}-copy`, 0, Buffer.from(String(await master.must('DUMP', key)), 'latin1'));
    await expectNoErrors();
    expect(await skein.must('DEBUG', 'DIGEST')).toBe(await master.must('DEBUG', 'DIGEST'));
    for (const read of ['GET plain', 'GET plain-copy', 'HGET timed f', 'HGET timed-copy f'])
      expect((await stock.must(...read.split(' '))) === value.toString('latin1'), read).toBe(true);
    await master.must('FLUSHALL');
  });

  /**
   * Returns the values without field expiry, which Redis 7.0 lacks. Hashes use HGETALL, because their digest includes
   * field expiry.
   */
  const valuesOf = async (client: RespClient): Promise<Reply[]> => {
    const values: Reply[] = [];
    for (const key of ((await client.must('KEYS', '*')) as string[]).sort()) {
      const isHash = (await client.must('TYPE', key)) === 'hash';
      const value = await client.must(...(isHash ? ['HGETALL'] : ['DEBUG', 'DIGEST-VALUE']), key);
      values.push([key, (value as string[]).sort()]);
    }
    return values;
  };

  test('random Redis 8 and Valkey 9 commands replicate to both replicas', async () => {
    const command = fc.oneof(newerCommands('redis-8.8'), newerCommands('valkey-9.1'), fromRows(NEWER_STREAMS));
    const check = async (commands: Words[]): Promise<void> => {
      await master.pipelineRaw(commands);
      await expectNoErrors();
      await waitUntil('the Skeins are equal', async () => {
        return (await skein.must('DEBUG', 'DIGEST')) === (await master.must('DEBUG', 'DIGEST'));
      });
      await waitUntil(
        'Redis has the values',
        async () => String(await valuesOf(stock)) === String(await valuesOf(master)),
      );
    };
    const commands = fc.array(command, { minLength: 300, maxLength: 300 });
    await fc.assert(fc.property(commands, check), { numRuns: RUNS, endOnFailure: true });
  });
});
