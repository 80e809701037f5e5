/** A replica has exactly the data of its master, whatever happens during replication. */
import { afterEach, expect, test } from 'vitest';
import { describeWith } from '../../support/describe-with.ts';
import type { RespClient } from '../../support/resp-client.ts';
import { type ServerCommand, SKEIN, STOCK } from '../../support/server-command.ts';
import { type Options, ServerGroup, type ServerProcess } from '../../support/server-process.ts';
import { waitUntil } from '../../support/wait-until.ts';

describeWith(['redis-server'], 'Skein as a replica', () => {
  const servers = new ServerGroup();
  afterEach(() => servers.removeAll());

  const start = (command: ServerCommand, options: Options = {}): Promise<ServerProcess> => {
    const own: Options = command === STOCK ? { 'repl-diskless-sync-delay': '0' } : {};
    return servers.start({ command, options: { ...own, ...options }, skeinOptions: { workers: 2 } });
  };
  const following = (master: ServerProcess, options: Options = {}): Options => ({
    ...options,
    replicaof: ['127.0.0.1', String(master.port)],
  });
  const isUp = (client: RespClient): Promise<void> =>
    waitUntil('the link is up', async () => String(await client.call('INFO')).includes('master_link_status:up'));

  test.each([
    ['Skein follows Redis', STOCK, SKEIN],
    ['Redis follows Skein', SKEIN, STOCK],
  ] as const)(
    '%s, which is itself a replica: new keys go into the database that the master selected',
    async (_, second, third) => {
      const master = await start(STOCK);
      const writer = await master.connect();
      await writer.must('SELECT', 3);
      const middle = await start(second, following(master));
      await isUp(await middle.connect());
      await writer.must('SET', 'before', '1');
      const reader = await (await start(third, following(middle))).connect();
      await isUp(reader);
      await writer.must('SET', 'after', '2');
      await reader.must('SELECT', 3);
      await waitUntil('the key is there', async () => (await reader.call('GET', 'after')) === '2');
    },
  );

  test('evicts nothing, and applies writes that exceed its own memory limits', async () => {
    const master = await start(STOCK);
    const limits = { maxmemory: '5mb', 'maxmemory-policy': 'allkeys-lru' };
    const reader = await (await start(SKEIN, following(master, limits))).connect();
    await isUp(reader);
    await reader.must('CONFIG', 'SET', 'memory-rule', 'q:* 1000 noeviction');
    const writer = await master.connect();
    await writer.must('EVAL', "for i = 1, 6000 do redis.call('SET', 'q:' .. i, string.rep('x', 2000)) end", 0);
    await writer.must('SET', 'last', '1');
    await waitUntil('it has all', async () => (await reader.call('GET', 'last')) === '1');
    expect(await reader.call('DBSIZE')).toBe(6001);
  });

  test('applies Redis 7.0 stream commands that it would reject from a client', async () => {
    const master = await start(STOCK);
    const reader = await (await start(SKEIN, following(master, { 'enable-debug-command': 'yes' }))).connect();
    await isUp(reader);
    const writer = await master.connect();
    const lines = [
      ...['XADD back 5-0 f v', 'XDEL back 5-0', 'XSETID back 1-0', 'XADD back 2-0 f v'],
      ...['XADD read 1-0 f v', 'XADD read 2-0 f v', 'XGROUP CREATE read g 1-0 ENTRIESREAD 9223372036854775807'],
      ...['XREADGROUP GROUP g c NOACK STREAMS read >', 'WAIT 1 0'],
    ];
    for (const line of lines) await writer.must(...line.split(' '));
    await reader.must('DEBUG', 'RELOAD');
    expect(await reader.call('XLEN', 'back')).toBe(1);
    expect(String(await reader.call('XINFO', 'GROUPS', 'read'))).toContain('last-delivered-id,2-0');
  });

  test('discards the writes that it accepted while it was briefly a master', async () => {
    const master = await start(STOCK);
    await (await master.connect()).must('SET', 'a', '1');
    const reader = await (await start(SKEIN, following(master))).connect();
    for (let round = 0; round < 5; round++) {
      await isUp(reader);
      await reader.pipeline([
        ['REPLICAOF', 'NO', 'ONE'],
        ['SET', 'own', '1'],
        ['REPLICAOF', '127.0.0.1', master.port],
      ]);
      await waitUntil('it has the data of its master', async () => {
        const keys = await reader.call('KEYS', '*').catch(() => null);
        return Array.isArray(keys) && keys.join() === 'a';
      });
    }
  });

  test('applies a 30 MB command that is queued behind slow commands', async () => {
    const master = await start(STOCK);
    const writer = await master.connect();
    await writer.must('EVAL', "for i = 1, 60000 do redis.call('SADD', 'set', i) end", 0);
    const reader = await (await start(SKEIN, following(master))).connect();
    await isUp(reader);
    const slow = Array.from({ length: 14 }, () => ['SUNIONSTORE', 'copy', 'set', 'set']);
    await writer.pipeline([...slow, ['SET', 'long', 'x'.repeat(30e6)], ['SET', 'after', '1']]);
    await waitUntil('both are there', async () => (await reader.call('GET', 'after')) === '1');
    expect(await reader.call('STRLEN', 'long')).toBe(30e6);
  });

  test('keeps the replication offset of its master after a local PUBLISH, and rejects WAIT', async () => {
    const master = await start(STOCK);
    const reader = await (await start(SKEIN, following(master))).connect();
    await isUp(reader);
    const writer = await master.connect();
    await writer.must('PUBLISH', 'news', 'x');
    await reader.must('PUBLISH', 'news', 'x');
    expect(String(await reader.callRaw(['WAIT', 1, 10]))).toMatch(/^-ERR WAIT cannot be used with replica/);
    await writer.must('SET', 'a', '1');
    expect(await writer.call('WAIT', 1, 10_000)).toBe(1);
    const offset = async (client: RespClient): Promise<string | undefined> =>
      /master_repl_offset:(\d+)/.exec(String(await client.call('INFO')))?.[1];
    expect(await offset(reader)).toBe(await offset(writer));
  });

  test('rejects an invalid master host', async () => {
    const client = await (await start(SKEIN)).connect();
    expect((await client.callRaw(['REPLICAOF', 'a b', '6379'])).toString()).toBe('-ERR Invalid master host\r\n');
  });
});
