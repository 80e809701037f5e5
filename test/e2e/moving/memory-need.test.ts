/** Compares the memory that `skein migrate` and `skein export` predict with what a real Redis 8.8 then uses. */
import { join } from 'node:path';
import { afterEach, expect, test } from 'vitest';
import { describeWith } from '../../support/describe-with.ts';
import type { Command } from '../../support/resp-client.ts';
import { SKEIN } from '../../support/server-command.ts';
import { type Options, ServerGroup, type ServerProcess } from '../../support/server-process.ts';
import { writeRecords } from '../../support/similar-records.ts';
import { REDIS_8, skein, urlOf } from './moved-data.ts';

const MB = 2 ** 20;

describeWith([REDIS_8.command.program], 'the memory at the target', () => {
  const servers = new ServerGroup();
  afterEach(() => servers.removeAll());

  const startOwn = (options: Options) => servers.start({ command: SKEIN, options, skeinOptions: { workers: 1 } });
  const startRedis = (options: Options = {}) => servers.start({ command: REDIS_8.command, options });
  const predictedMb = (text: string) => Number(/will need about ([\d.]+)M of memory in Redis 8\.8/.exec(text)?.[1]);
  const migrate = (from: ServerProcess, to: ServerProcess, ...args: string[]) =>
    skein('migrate', '--from', urlOf(from), '--to', urlOf(to), ...args);

  async function usedMb(server: ServerProcess): Promise<number> {
    return Number(/used_memory:(\d+)/.exec(String(await (await server.connect()).must('INFO', 'memory')))![1]) / MB;
  }

  async function startWithRecords(): Promise<ServerProcess> {
    const own = await startOwn({ 'string-compression': 'yes' });
    await writeRecords(await own.connect(), 30_000, ['EX', 9999]);
    return own;
  }

  async function startWithCollections(): Promise<ServerProcess> {
    const own = await startOwn({ 'list-compress-depth': 1 });
    const commands = Array.from({ length: 400 }, (_, i): Command[] => {
      const members = Array.from({ length: i % 10 === 0 ? 2000 : 20 }, (_, n) => `member ${n} of the collection ${i}`);
      return [
        ['RPUSH', `list:${i}`, ...members],
        ['SADD', `set:${i}`, ...members],
        ['HSET', `hash:${i}`, ...members],
        ['ZADD', `zset:${i}`, ...members.flatMap((member, n) => [n, member])],
      ];
    });
    await (await own.connect()).pipeline(commands.flat());
    return own;
  }

  test.each([
    ['compressed strings', startWithRecords, 0.1],
    ['collections', startWithCollections, 0.3],
  ])('is predicted for %s', async (_, start, margin) => {
    const [own, empty] = await Promise.all([start(), startRedis()]);
    const checked = await migrate(own, empty, '--check');
    await (await own.connect()).must('SAVE');
    await own.kill();
    const exported = await skein(
      'export',
      '--dir',
      own.directory,
      '--string-compression',
      'yes',
      '--for',
      'redis-8',
      '--rdb',
      join(empty.directory, 'dump.rdb'),
    );
    await empty.kill();
    const actual = await usedMb(servers.add(await empty.restart()));
    for (const { text } of [checked, exported])
      expect(Math.abs(predictedMb(text) / actual - 1), text).toBeLessThan(margin);
  });

  test('restore --into counts compressed sizes only if both the command and the target compress', async () => {
    const own = await startWithRecords();
    await (await own.connect()).must('SAVE');
    const target = await startOwn({ maxmemory: '8mb' });
    const client = await target.connect();
    const restore = (...args: string[]) =>
      skein('restore', join(own.directory, 'dump.rdb'), '--into', urlOf(target), '--match', '*', ...args);
    const refused = { code: 1, text: expect.stringContaining('has no room') };
    expect(await restore('--string-compression', 'yes')).toEqual(refused);
    await client.must('CONFIG', 'SET', 'string-compression', 'yes');
    expect(await restore()).toEqual(refused);
    expect(await restore('--string-compression', 'yes')).toMatchObject({ code: 0 });
    const keys = ['order:0', 'order:15000', 'order:29999'];
    expect(await client.must('MGET', ...keys)).toEqual(await (await own.connect()).must('MGET', ...keys));
    expect(await client.must('DBSIZE')).toBe(30_000);
  });

  test('stops a migration before its first write if the data fits only compressed', async () => {
    const small = { maxmemory: '10mb' };
    const [own, redis, plain] = await Promise.all([startWithRecords(), startRedis(small), startOwn(small)]);
    expect(await usedMb(own)).toBeLessThan(8);
    for (const target of [redis, plain]) {
      const client = await target.connect();
      await client.must('SET', 'mine', 1);
      const { code, text } = await migrate(own, target, '--replace', '--hand-over');
      expect([code, text]).toEqual([1, expect.stringContaining("more than the target's maxmemory, 10.00M")]);
      expect(await client.must('KEYS', '*')).toEqual(['mine']);
    }
    await (await plain.connect()).must('CONFIG', 'SET', 'string-compression', 'yes');
    expect(await migrate(own, plain, '--replace', '--hand-over')).toMatchObject({ code: 0 });
  });
});
