/** A failed startup prints one line with the reason, exits with status 1 and changes no files. */
import { execFileSync } from 'node:child_process';
import { appendFileSync, existsSync, globSync, mkdirSync, readdirSync, readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { afterEach, expect, test } from 'vitest';
import { planted } from '../../support/planted-server.ts';
import { SKEIN, serverUnderTest } from '../../support/server-command.ts';
import { ServerGroup, ServerProcess, type StartOptions } from '../../support/server-process.ts';
import { waitUntil } from '../../support/wait-until.ts';
import { describeSkein, lastIncrement } from '../crash/data-files.ts';

const servers = new ServerGroup();
afterEach(() => servers.removeAll());

const command = serverUnderTest();
const AOF: StartOptions = { command, options: { appendonly: 'yes' }, skeinOptions: { workers: 2, shards: 2 } };

describeSkein('a server that cannot re-execute itself', () => {
  test('logs the reason, and still serves clients', async () => {
    // Set execPath to a directory. It passes the check for execute permission, so the execve call itself fails.
    const nodeOptions = ['--import', 'data:text/javascript,process.execPath="/"'];
    const server = await servers.start({ command, nodeOptions, startsOver: true });
    expect(server.log()).toMatch(
      /Skein could not re-execute itself and continues without its startup tuning: .*EACCES/,
    );
    expect(await (await server.connect()).call('PING')).toBe('PONG');
  });
});

describeSkein('the bundled server', () => {
  test('loads almost none of its code before it re-executes itself', () => {
    const counter = `
      let bytes = 0;
      process.getBuiltinModule('node:module').registerHooks({
        load: (url, context, next) => {
          const loaded = next(url, context);
          bytes += loaded.source?.length ?? 0;
          return loaded;
        },
      });
      process.execve = () => process.exit(void console.log(bytes));`;
    const args = ['--import', `data:text/javascript,${encodeURIComponent(counter)}`, ...SKEIN.args, '--version'];
    const bytes = Number(execFileSync(process.execPath, args, { env: {}, encoding: 'utf8' }));
    expect(bytes).toBeGreaterThan(0);
    expect(bytes).toBeLessThan(32 * 1024);
  });
});

describeSkein('the compile cache', () => {
  test('is written while the server runs, so that a killed server also leaves a cache', async () => {
    const server = await servers.start({ command, env: { NODE_COMPILE_CACHE: 'code-cache' } });
    await waitUntil('a cache file', () => globSync('code-cache/*/*', { cwd: server.directory }).length > 0);
  });
});

describeSkein('startup fails', () => {
  /** Returns the output of a failed start, without timestamps and the usual startup lines. */
  async function refusal(start: Partial<StartOptions>): Promise<string[]> {
    const server = servers.add(await ServerProcess.spawn({ ...AOF, ...start }));
    expect(await server.exit()).toEqual({ code: 1, signal: null });
    const lines = server
      .log()
      .split('\n')
      .filter((line) => line !== '' && !/is starting|without effect/.test(line));
    return lines.map((line) => line.replace(/^\d+:M .*?\.\d\d\d [*#] /, ''));
  }

  test('if a configured path is unusable', async () => {
    const directory = (await servers.start({ command })).directory;
    writeFileSync(join(directory, 'a-file'), '');
    mkdirSync(join(directory, 'a-directory'));
    const cases: [Record<string, string>, RegExp][] = [
      [{ logfile: join(directory, 'none', 'log') }, /^Can't open the log file: .*no such file/],
      [{ unixsocket: join(directory, 'none', 'socket') }, /^Failed opening Unix socket .*none\/socket: /],
      [{ unixsocket: join(directory, 'a-directory') }, /^Failed opening Unix socket .*a-directory: .*in use/],
      [{ appenddirname: 'a-file' }, /^The data cannot be loaded: .*not a directory/],
    ];
    for (const [options, line] of cases) {
      const lines = await refusal({ directory, options: { ...AOF.options, ...options } });
      expect(lines).toEqual([expect.stringMatching(line)]);
    }
  });

  test.each(['port', 'http-port'])('if %s is taken, and leaves an empty directory empty', async (setting) => {
    const { port, directory: parent } = await servers.start({ command });
    const dir = join(parent, 'empty');
    mkdirSync(dir);
    const taken = setting === 'port' ? { port } : { skeinOptions: { 'http-port': port } };
    const lines = await refusal({ ...taken, options: { ...AOF.options, dir } });
    const kind = setting === 'port' ? 'tcp' : 'http';
    expect(lines.at(-1)).toBe(
      `Failed listening on port ${port} (${kind}), aborting. Choose another port with the ${setting} option.`,
    );
    expect(readdirSync(dir)).toEqual([]);
  });

  test('if a worker cannot load its modules', async () => {
    const plant = {
      file: 'src/server/worker/worker-thread.ts',
      text: 'const LONGEST_TIMER_MS = 2 ** 30;',
      replacement: "const LONGEST_TIMER_MS = 2 ** 30; throw new Error('planted');",
    };
    const server = servers.add(await ServerProcess.spawn({ ...AOF, ...planted([plant]) }));
    expect(await server.exit()).toEqual({ code: 1, signal: null });
    expect(server.log()).toContain('Error: planted');
  });

  test('if the shards setting does not match the data', async () => {
    const first = await servers.start(AOF);
    await first.kill();
    const lines = await refusal({ directory: first.directory, skeinOptions: { workers: 2, shards: 3 } });
    expect(lines).toEqual([
      expect.stringMatching(/^The data cannot be loaded: .* has 2 shards, the setting shards says 3/),
    ]);
  });

  test('if a journal file is damaged, and names the file', async () => {
    const first = await servers.start(AOF);
    const client = await first.connect();
    await client.pipeline(Array.from({ length: 50 }, (_, i) => ['SET', `k:${i}`, i]));
    await first.kill();
    const path = lastIncrement(first.directory, 1);
    writeFileSync(path, `#${readFileSync(path, 'latin1').slice(1).replace('SKEIN', 'STONE')}`, 'latin1');
    const lines = await refusal({ directory: first.directory });
    expect(lines).toEqual([expect.stringContaining(`The data cannot be loaded: ${path} is damaged at byte 0`)]);
  });

  test('for a second server on the same port and directory, without touching the files of the first', async () => {
    const first = await servers.start(AOF);
    await (await first.connect()).must('SET', 'k', 'v');
    const path = lastIncrement(first.directory, 0);
    // Append a partial batch header, which is how a write in progress looks to another process.
    appendFileSync(path, '#SKEIN-B');
    const before = readFileSync(path);
    const lines = await refusal({ directory: first.directory, port: first.port });
    expect(lines.at(-1)).toContain('is in use by another server');
    expect((await refusal({ port: first.port })).at(-1)).toBe(
      `Failed listening on port ${first.port} (tcp), aborting. Choose another port with the port option.`,
    );
    expect(readFileSync(path).equals(before)).toBe(true);
  });
});

test('a relative log file is in `dir`', async () => {
  const { directory } = await servers.start({ command });
  mkdirSync(join(directory, 'data'));
  servers.add(await ServerProcess.spawn({ command, directory, options: { dir: 'data', logfile: 'log' } }));
  const log = join(directory, 'data/log');
  await waitUntil('the log', () => existsSync(log) && readFileSync(log, 'latin1').includes('Ready to accept'));
});
