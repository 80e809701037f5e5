/** Tests the replies and the shutdown of a server that is still loading its data. */
import { readdirSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { afterEach, expect, test } from 'vitest';
import { type Plant, planted } from '../../support/planted-server.ts';
import { ReplyError } from '../../support/reply-reader.ts';
import { frame, type RespClient } from '../../support/resp-client.ts';
import { serverUnderTest } from '../../support/server-command.ts';
import { ServerGroup, ServerProcess, type StartOptions } from '../../support/server-process.ts';
import { waitUntil } from '../../support/wait-until.ts';
import { describeSkein } from '../crash/data-files.ts';

const servers = new ServerGroup();
afterEach(() => servers.removeAll());

const CLEAN = { code: 0, signal: null };
/**
 * With key-load-delay, loading this many keys takes longer than a test waits for an exit. So the test fails if the
 * server finishes loading before it exits.
 */
const MANY_KEYS = 6000;
const START: StartOptions = {
  command: serverUnderTest(),
  options: { appendonly: 'yes', 'enable-debug-command': 'yes' },
  skeinOptions: { workers: 2, shards: 2 },
};

const started = (plants: readonly Plant[] = []) => servers.start({ ...START, ...planted(plants) });

/** Returns the contents of all journal files and manifests. */
function contents(directory: string): Record<string, string> {
  const root = join(directory, 'appendonlydir');
  const names = readdirSync(root, { recursive: true, encoding: 'utf8' }).filter((name) => /\.aof|manifest/.test(name));
  return Object.fromEntries(names.map((name) => [name, readFileSync(join(root, name), 'latin1')]));
}

/** Writes some keys, kills the server, and starts another one that loads them slowly. */
async function loadingServer(plants: readonly Plant[] = [], keys = 400): Promise<ServerProcess> {
  const first = await started();
  const client = await first.connect();
  await client.pipeline(Array.from({ length: keys }, (_, i) => ['SET', `k:${i}`, i]));
  await first.kill();
  const options = { ...START.options, 'key-load-delay': 20_000 };
  const start = { ...START, ...planted(plants), options, directory: first.directory, port: first.port };
  return servers.add(await ServerProcess.spawn(start));
}

async function earlyClient(server: ServerProcess): Promise<RespClient> {
  let client: RespClient | null = null;
  await waitUntil('somebody listens', async () => {
    client = await server.connect().catch(() => null);
    return client !== null;
  });
  return client!;
}

describeSkein('while the data is loading', () => {
  test.each(['SIGTERM', 'SIGINT', 'SHUTDOWN'] as const)(
    '%s exits cleanly and leaves the files unchanged',
    async (how) => {
      const server = await loadingServer([], MANY_KEYS);
      const client = await earlyClient(server);
      await waitUntil(
        'the replay',
        async () => !/loading_loaded_bytes:0\r/.test(String(await client.call('INFO', 'persistence'))),
      );
      const before = contents(server.directory);
      if (how === 'SHUTDOWN') client.send(frame(['SHUTDOWN']));
      else server.signal(how);
      expect(await server.exit()).toEqual(CLEAN);
      expect(server.log()).not.toContain('Ready to accept');
      expect(contents(server.directory)).toEqual(before);
      const again = servers.add(await server.restart({ options: START.options }));
      expect(await (await again.connect()).call('DBSIZE')).toBe(MANY_KEYS);
    },
  );

  test('SIGTERM during the check of the files also leaves them unchanged', async () => {
    const slowScan: Plant = {
      file: 'src/storage/files/scan.ts',
      text: '    this.take(header!);',
      replacement: 'this.take(header!); Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, 1000);',
    };
    const server = await loadingServer([slowScan]);
    const client = await earlyClient(server);
    const before = contents(server.directory);
    expect(await client.call('GET', 'k:1')).toEqual(new ReplyError('LOADING Redis is loading the dataset in memory'));
    server.signal('SIGTERM');
    expect(await server.exit()).toEqual(CLEAN);
    expect(contents(server.directory)).toEqual(before);
  });

  test('data commands get LOADING, and INFO shows the progress', async () => {
    const server = await loadingServer();
    const client = await earlyClient(server);
    const loading = new ReplyError('LOADING Redis is loading the dataset in memory');
    // As in Redis, even PING gets LOADING, but commands about the server itself work.
    expect(await client.call('TIME')).toHaveLength(2);
    for (const command of [
      ['PING'],
      ['GET', 'k:1'],
      ['SET', 'k:1', 'x'],
      ['DBSIZE'],
      ['DEBUG', 'OBJECT', 'k:1'],
      ['DEBUG', 'DIGEST'],
    ])
      expect(await client.call(...command), command.join(' ')).toEqual(loading);
    const figure = (info: string, name: string) => Number(new RegExp(`^${name}:([0-9.]+)`, 'm').exec(info)?.[1]);
    let last = -1;
    await waitUntil('progress', async () => {
      const info = String(await client.call('INFO', 'persistence'));
      expect(figure(info, 'loading')).toBe(1);
      const [loaded, total] = [figure(info, 'loading_loaded_bytes'), figure(info, 'loading_total_bytes')];
      expect(loaded).toBeGreaterThanOrEqual(last);
      expect(loaded).toBeLessThanOrEqual(total);
      if (total > 0) expect(figure(info, 'loading_loaded_perc')).toBeCloseTo((loaded * 100) / total, 1);
      expect(figure(info, 'loading_eta_seconds')).toBeGreaterThanOrEqual(0);
      last = loaded;
      return loaded > 0 && loaded < total;
    });
    await client.must('CONFIG', 'SET', 'key-load-delay', 0);
    expect(await server.ready()).toBe(true);
    expect(server.log()).toContain('DB loaded from append only file: 400 records');
    expect(await client.call('DBSIZE')).toBe(400);
    expect(String(await client.call('INFO', 'persistence'))).not.toMatch(/loading_total_bytes/);
  });

  test.each([1, 2])('key-load-delay applies to each key of an RDB file, with %i workers', async (workers) => {
    const [keys, delayMicros] = [2000, 300];
    const options = { ...START.options, appendonly: 'no', save: '' };
    const start = { ...START, skeinOptions: { workers, shards: 2 } };
    const first = await servers.start({ ...start, options });
    const saver = await first.connect();
    await saver.pipeline(Array.from({ length: keys }, (_, i) => ['SET', `k:${i}`, i]));
    await saver.must('SAVE');
    await first.kill();
    const { directory, port } = first;
    const slow = { ...start, options: { ...options, 'key-load-delay': delayMicros }, directory, port };
    const server = servers.add(await ServerProcess.spawn(slow));
    const client = await earlyClient(server);
    await waitUntil('the load', async () =>
      /loading_loaded_perc:[1-9]/.test(String(await client.call('INFO', 'persistence'))),
    );
    expect(await server.ready()).toBe(true);
    const seconds = Number(/DB loaded from disk: 2000 keys in ([\d.]+) seconds/.exec(server.log())?.[1]);
    expect(seconds).toBeGreaterThanOrEqual((keys * delayMicros) / 1_000_000 - 0.005);
  });
});
