/**
 * Tests the library in unusual processes, such as node:cluster workers or a process without a loopback interface. The
 * server must either start or report why it cannot, and its address must lead to its own data.
 */
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, test } from 'vitest';
import { bundleLibrary } from '../../../build/cached-build.ts';
import { builtLibrary } from '../../support/built-library.ts';
import { run } from '../../support/run-program.ts';
import { canUnshare, newDirectory, OWN_NETWORK } from './surroundings.ts';

/**
 * Runs a program in which `createServer` and the empty directory `dir` are defined. Returns the lines that it prints,
 * sorted.
 */
async function linesOf(code: string, [program, ...args]: string[] = [process.execPath]): Promise<string[]> {
  const path = join(newDirectory(), 'program.cjs');
  const [library, dir] = [await bundleLibrary(), newDirectory()].map((text) => JSON.stringify(text));
  writeFileSync(path, `const { createServer } = require(${library}), dir = ${dir};\n${code}`);
  const { stdout, stderr } = await run(program, [...args, path]);
  expect(stderr).toBe('');
  return stdout.trim().split('\n').sort();
}

/**
 * Starts a server in each of three node:cluster workers. Each worker reports whose data its server's address leads to,
 * and all servers run until every worker has reported.
 */
function inClusterWorkers(options: string): Promise<string[]> {
  return linesOf(`
    const cluster = require('node:cluster'), net = require('node:net'), { once } = require('node:events');
    async function work(id) {
      const options = ${options};
      const server = await createServer(options);
      server.db.set('owner', String(id));
      const socket = options.unixsocket ? net.connect(options.unixsocket) : net.connect(server.port, server.host);
      socket.write('GET owner\\r\\n');
      return { port: server.port, text: String(await once(socket, 'data')).endsWith(id + '\\r\\n') ? 'own data' : 'other data' };
    }
    if (cluster.isWorker) work(cluster.worker.id).catch(({ message }) => ({ text: message })).then((result) => process.send(result));
    else Promise.all([1, 2, 3].map(() => once(cluster.fork(), 'message'))).then((messages) => {
      const ports = messages.flatMap(([{ port }]) => port ?? []);
      for (const [{ text }] of messages) console.log(new Set(ports).size === ports.length ? text : 'a shared port');
      for (const worker of Object.values(cluster.workers)) worker.process.kill('SIGKILL');
    });
  `);
}

test('workers of node:cluster each have their own directory and port', async () => {
  expect(await inClusterWorkers("{ dir: dir + '/' + id, requirepass: false }")).toEqual([
    'own data',
    'own data',
    'own data',
  ]);
});

test.each([
  [
    'directory without a journal',
    "{ dir, appendonly: false, save: '900 1', requirepass: false }",
    'in use by another server',
  ],
  ['Unix socket', "{ unixsocket: dir + '/socket' }", 'another server listens there'],
])('of workers with the same %s, one starts and the others fail with the reason', async (_, options, reason) => {
  const refused = expect.stringContaining(reason);
  expect(await inClusterWorkers(options)).toEqual([refused, refused, 'own data']);
});

test.skipIf(!canUnshare)('a server starts and closes without a loopback interface', async () => {
  const code = `createServer({ dir }).then(async (server) => {
    console.log(server.db.incr('n'));
    await server.close();
  });`;
  expect(await linesOf(code, ['unshare', ...OWN_NETWORK, process.execPath])).toEqual(['1']);
});

test('server.host skips an optional bind address that could not be bound', async () => {
  const { createServer } = await builtLibrary();
  // The "-" marks the first address as optional. That address is reserved for documentation, so binding to it fails.
  await using server = await createServer({ bind: '-192.0.2.1 127.0.0.1' });
  expect(server.host).toBe('127.0.0.1');
});

test('an embedded server locks its directory when CONFIG SET enables its journal', async () => {
  const { createServer } = await builtLibrary();
  const dir = newDirectory();
  await using server = await createServer({ dir, appendonly: false });
  await server.db.async.call('CONFIG', 'SET', 'appendonly', 'yes');
  await expect(createServer({ dir })).rejects.toThrow('in use by another server');
});

test.each([false, true])('commands and scripts run if eval is disallowed, with ownThread: %s', async (ownThread) => {
  const code = `createServer({ dir, ownThread: ${ownThread} }).then(async (server) => {
    const { db } = server;
    db.call('FT.CREATE', 'index', 'ON', 'JSON', 'SCHEMA', '$[0]', 'AS', 'word', 'TEXT');
    db.call('JSON.SET', 'document', '$', '["running"]');
    db.call('VADD', 'vectors', 'VALUES', 2, 1, 0, 'east');
    console.log(
      db.call('JSON.GET', 'document', '$[?(@ =~ "^r")]'),
      db.call('FT.SEARCH', 'index', 'runs').total_results,
      db.call('VSIM', 'vectors', 'VALUES', 2, 1, 1)[0],
      db.eval('return loadstring("return ARGV[1]")()', [], ['script']),
    );
    await server.close();
  });`;
  const lines = await linesOf(code, [process.execPath, '--disallow-code-generation-from-strings']);
  expect(lines).toEqual(['["running"] 1 east script']);
});
