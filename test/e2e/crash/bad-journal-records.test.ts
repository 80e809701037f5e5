/** If a journal record cannot be applied, the startup error names it and `skein check` can skip it. */
import { readdirSync, readFileSync } from 'node:fs';
import { afterEach, expect, test } from 'vitest';
import { type Plant, planted } from '../../support/planted-server.ts';
import type { Command } from '../../support/resp-client.ts';
import { ServerGroup, ServerProcess } from '../../support/server-process.ts';
import { waitUntil } from '../../support/wait-until.ts';
import { LPUSH_NOT_RECORDED, SADD_FAILS_HALFWAY, skeinCheck } from '../faults/bad-records.ts';
import { ask } from '../raft/raft-group.ts';

const servers = new ServerGroup();
afterEach(() => servers.removeAll());

const SETTINGS = {
  options: { appendonly: 'yes', appendfilename: 'own.aof', 'enable-debug-command': 'yes', databases: 20 },
  skeinOptions: { workers: 1, shards: 2 },
};

/**
 * Delays the acceptor to simulate a busy machine, where the worker's periodic tasks run before the acceptor is notified
 * of the failure.
 */
const SLOW_ACCEPTOR: Plant = {
  file: 'src/server/persistence/loading/load-requests.ts',
  text: 'let commands = 0;',
  replacement: `let commands = 0;
    await new Promise(setImmediate);
    queueMicrotask(() => Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, 1000));`,
};

/**
 * Prints a failure of the worker's `mustHoldNothing` check immediately, because the thrown error races with the
 * worker's last message and might not reach the log.
 */
const LOUD_LATCH_CHECK: Plant = {
  file: 'src/server/worker/worker-thread.ts',
  text: 'this.access.mustHoldNothing();',
  replacement: `try { this.access.mustHoldNothing(); } catch (error) { this.host.print('SKEIN BUG: ' + error); throw error; }`,
};

async function runAll(server: ServerProcess, commands: Command[]): Promise<void> {
  const client = await server.connect();
  for (const command of commands) await client.must(...command);
  client.close();
}

test('the startup error names the record, --replay finds it, and --fix skips only that record', async () => {
  const server = await servers.start({ ...SETTINGS, ...planted([LPUSH_NOT_RECORDED]) });
  const { directory } = server;
  await runAll(server, [['MSET', 'a', 1, 'b', 2], ['XADD', 'stream', '*', 'f', 'v'], ['BGREWRITEAOF']]);
  await waitUntil('the rewrite', async () =>
    /aof_rewrite_in_progress:0\r\naof_rewrite_scheduled:0/.test(String(await ask(server, 'INFO', 'persistence'))),
  );
  await runAll(server, [
    ['FUNCTION', 'LOAD', "#!lua name=lib\nredis.register_function('f', function() return 7 end)"],
    ['SELECT', 3],
    ['LPUSH', 'list\n', 'x'],
    ['LSET', 'list\n', 0, 'y'],
    ['DEL', 'list\n'],
    ['MSET', 'a', 3, 'b', 'x'.repeat(200_000)],
    ['SELECT', 19],
    ['SET', 'expiring', 1, 'EX', 3600],
  ]);
  const digest = await ask(server, 'DEBUG', 'DIGEST');
  await server.kill();

  const refused = servers.add(await ServerProcess.spawn({ ...SETTINGS, ...planted([]), directory }));
  expect((await refused.exit()).code).toBe(1);
  const reason = 'LSET "list\\x0a" in database 3: ERR no such key';
  const [, path, offset] = /(\S+) has a record that cannot be applied at byte (\d+)/.exec(refused.log())!;
  expect(refused.log()).toContain(`${reason}. skein check --replay ${directory}/appendonlydir `);
  const oldFile = readFileSync(path);
  expect(oldFile.toString('latin1', Number(offset), Number(offset) + 14)).toBe('*4\r\n$4\r\nLSET\r\n');

  // The records of database 19 are valid, so a forgotten setting must not cause them to be dropped.
  const guessed = await skeinCheck(['--replay', '--fix', '--yes', directory]);
  expect(guessed).toMatchObject({ status: 1, text: expect.stringContaining('with --databases') });
  const args = ['--replay', '--databases', '20', directory];
  const declined = await skeinCheck(['--fix', ...args], 'n\n');
  expect(declined).toMatchObject({
    status: 1,
    text: expect.stringContaining(`: 1\n    ${path}, byte ${offset}: ${reason}`),
  });
  expect(readFileSync(path).equals(oldFile)).toBe(true);

  expect(await skeinCheck(['--fix', '--yes', ...args])).toMatchObject({ status: 0 });
  const kept = readdirSync(`${directory}/appendonlydir`).find((name) => name.startsWith('skein-old-'));
  expect(readFileSync(path.replace('/shard-', `/${kept}/shard-`)).equals(oldFile)).toBe(true);
  expect(await skeinCheck(args)).toMatchObject({
    status: 0,
    text: expect.stringContaining('all records can be applied'),
  });
  const fixed = await servers.start({ ...SETTINGS, ...planted([]), directory });
  expect(await ask(fixed, 'DEBUG', 'DIGEST')).toBe(digest);
  expect(await ask(fixed, 'FCALL', 'f', 0)).toBe(7);
});

test('a record that fails in the middle of its change is named, and skipped as a whole', async () => {
  const faulty = { ...SETTINGS, ...planted([SADD_FAILS_HALFWAY, SLOW_ACCEPTOR, LOUD_LATCH_CHECK]) };
  const server = await servers.start(faulty);
  const { directory } = server;
  await runAll(server, [
    ['INCR', '{k}n'],
    ['SADD', '{k}set', 'x'],
    ['INCR', '{k}n'],
  ]);
  await server.kill();
  const reason = 'SADD "{k}set" in database 0: internal error: planted';
  const refused = servers.add(await ServerProcess.spawn({ ...faulty, directory }));
  expect((await refused.exit()).code).toBe(1);
  expect(refused.log()).toContain(`${reason}. skein check --replay`);
  expect(refused.log()).not.toContain('SKEIN BUG');
  const fix = await skeinCheck(['--fix', '--yes', directory], '', faulty);
  expect(fix).toMatchObject({ status: 0, text: expect.stringContaining(reason) });
  const fixed = await servers.start({ ...faulty, directory });
  expect([await ask(fixed, 'GET', '{k}n'), await ask(fixed, 'EXISTS', '{k}set')]).toEqual(['2', 0]);
});
