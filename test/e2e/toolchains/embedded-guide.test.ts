/**
 * Runs every example of the guides in PAGES as a user would: in a separate project directory, against the built
 * package. The directory part of an example's file name selects its test runner (see RUNNERS).
 */
import { spawnSync } from 'node:child_process';
import { mkdirSync, mkdtempSync, readFileSync, realpathSync, rmSync, symlinkSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { basename, dirname, join } from 'node:path';
import { afterAll, beforeAll, expect, test } from 'vitest';
import { FRAMEWORKS, TOOLCHAINS } from '../../support/own-packages.ts';
import { installPackage } from '../../support/packed-package.ts';
import { PROJECT_DIRECTORY } from '../../support/server-command.ts';

const PAGES = [
  'embedded',
  'time-series',
  'bloom-filters',
  'sketches',
  'vector-sets',
  'library',
  'threads',
  'aggregation',
  'frameworks',
  'search',
  'relevance',
  'suggestions',
  'json',
  'embedded-replica',
  'toolchains',
];
const guide = PAGES.map((page) => readFileSync(join(PROJECT_DIRECTORY, `docs/guide/${page}.md`), 'utf8')).join('\n');
const examples = [...guide.matchAll(/^```js (\S+)\n([\s\S]*?)^```$/gm)].map(([, name, code]) => ({ name, code }));
const home = realpathSync(mkdtempSync(join(tmpdir(), 'skein-guide-')));
const modules = join(home, 'node_modules');

/** The packages that the examples need, grouped by the directory whose package.json declares them. */
const PACKAGES = {
  '.': ['@types', 'bullmq', 'ioredis', 'keyv', 'redis', 'redis-errors', 'typescript', 'vitest'],
  [FRAMEWORKS]: ['@langchain', 'cache-manager'],
  [TOOLCHAINS]: ['jest'],
};

/** The expected output of the examples that print something. */
const OUTPUT: Record<string, string> = {
  'start.mjs': 'hello\n',
  'threads.mjs': 'hello from a thread\n',
  'rate-limiter.mjs': 'AbortError\nAbortError\nAbortError\n20 of 60 allowed\n',
  'library.mjs': "hello\n{ name: 'Ada', visits: '1' }\n",
  'search.mjs': "[ 'shoe:1' ]\n[ 'shoe:2' ]\n",
  'retrieval.mjs': 'Answer from this text: A refund takes five days.\nQuestion: When do I get my refund?\n',
  'search-methods.mjs': "shoe:2 Blue boots\n{ sum: '200' }\n",
  'hybrid.mjs': "[ 'Red running shoes', 'Red scarf', 'Trainers' ]\n<b>Red</b> <b>running</b> shoes\n",
  'suggestions.mjs': "[ 'Berlin', 'Bern' ]\n[ 'Bergen' ]\n",
  'series.mjs': "[ { timestamp: 0, value: 21 } ] [ 'heat' ]\n",
  'sketches.mjs': "[ 'home', 'docs' ] [ 14, 240 ]\n",
  'bloom.mjs': 'true false [ true, false ]\n',
  'vector-sets.mjs': "[ 'Alien', 'Arrival' ]\n[ 'Arrival', 'Amelie' ]\n",
  'promises.mjs': 'news hello\n',
  'shop.mjs': '"price":"12","likes":"1"}\n{"name":"Wool","price":"9","likes":"1"}\n{"link":"up"}\n',
  'one-server.mjs': '1\n',
  'error-code.mjs': 'SKEIN_START_FAILED\n',
  'options.mjs': 'redis://:secret@127.0.0.1:17001\n',
  'memory-server.mjs': 'string number\n',
  'private.mjs': 'PONG PONG\n',
  'no-socket.mjs': 'hello hello\n+PONG',
  'cache.mjs': "{ name: 'Ada' } 1\n",
  'memory-server.cjs': 'true\n',
  'aggregation.mjs': 'Rome 45\nOslo 20\n',
  'mails.mjs': 'sent to ada@example.org\n',
};

beforeAll(async () => {
  await installPackage(home);
  for (const [directory, names] of Object.entries(PACKAGES))
    for (const name of names)
      symlinkSync(join(PROJECT_DIRECTORY, directory, 'node_modules', name), join(modules, name));
  writeFileSync(join(home, 'package.json'), '{}');
  for (const directory of Object.keys(RUNNERS)) mkdirSync(join(home, directory));
  for (const { name, code } of examples) writeFileSync(join(home, name), code);
});
afterAll(() => rmSync(home, { recursive: true, force: true }));

function run(...args: string[]) {
  const { status, stdout, stderr } = spawnSync(process.execPath, args, {
    cwd: home,
    encoding: 'utf8',
    // The test timeout cannot interrupt a synchronous call.
    timeout: 180_000,
    killSignal: 'SIGKILL',
    env: { ...process.env, CI: 'yes' },
  });
  return { status, stdout, stderr };
}

/** Maps each example directory to the arguments that start its test runner. */
const RUNNERS: Record<string, (directory: string, name: string) => string[]> = {
  vitest: (directory, name) => [join(modules, 'vitest/vitest.mjs'), 'run', '--root', directory, basename(name)],
  node: (_, name) => ['--test', name],
  jest: (directory, name) => [join(modules, 'jest/bin/jest.js'), '--rootDir', directory, '--watchman=false', name],
};

test.each(examples)('the example $name runs successfully', ({ name }) => {
  const { status, stdout, stderr } = run(...(RUNNERS[dirname(name)]?.(join(home, dirname(name)), name) ?? [name]));
  expect(status, stdout + stderr).toBe(0);
  if (OUTPUT[name] !== undefined) expect(stdout).toContain(OUTPUT[name]);
});

test('with the ioredis-mock drop-in, Jest exits after a blocking command and with a connecting client', () => {
  const start = "const Redis = require('skein-server/ioredis-mock');";
  const files = {
    'blocked.test.cjs': `${start} test('served', () => Promise.all([new Redis().blpop('k', 3600), new Redis().rpush('k', 'v')]), 60_000);`,
    'unused.test.cjs': `${start} test('made', () => void new Redis());`,
  };
  mkdirSync(join(home, 'ending'));
  for (const [name, text] of Object.entries(files)) writeFileSync(join(home, 'ending', name), text);
  const { status, stderr } = run(...RUNNERS.jest(join(home, 'ending'), 'ending'), '--runInBand');
  expect(status, stderr).toBe(0);
});

test('fake timers installed before the package loads do not block the server, which sets none of them', () => {
  writeFileSync(
    join(home, 'vitest/early.test.mjs'),
    `import { once } from 'node:events';
     import { expect, test, vi } from 'vitest';
     test('early', { timeout: 120_000 }, async () => {
       vi.useFakeTimers();
       const server = await (await import('skein-server')).createServer({ dir: 'early-data' });
       const stream = server.connect().resume();
       await Promise.all([once(stream, 'close'), server.db.async.call('CLIENT', 'KILL', 'TYPE', 'normal')]);
       await server.close();
       expect(vi.getTimerCount()).toBe(0);
     });`,
  );
  const { status, stdout, stderr } = run(...RUNNERS.vitest(join(home, 'vitest'), 'early.test.mjs'));
  expect(status, stdout + stderr).toBe(0);
});

test('the types of the package are complete', () => {
  writeFileSync(
    join(home, 'typed.mts'),
    `import { createServer, RedisMemoryServer, type SkeinServer } from 'skein-server';
     const server: SkeinServer = await createServer({ maxmemory: '1gb', appendfsync: 'always', 'rename-command': ['KEYS ""'] });
     const port: number = server.port + (await new RedisMemoryServer().getPort());
     // @ts-expect-error
     await createServer({ maxmemorypolicy: 'noeviction' });
     // @ts-expect-error
     await createServer({ 'maxmemory-policy': 'none' });
     const [count, text]: [number, Buffer | null] = server.db.buffers.multi().incr('n').get('k').exec();
     // @ts-expect-error
     server.db.blpop('list', 0);
     // @ts-expect-error
     server.db.set('k', 'v', { ttl: 1 });
     interface User { name: string; age?: number }
     const user: User = { name: 'Ada' };
     server.db.transaction((tx) => tx.hset('user', user)).toFixed();
     console.log(10 - server.db.incr('n'), count, text);
     const { default: MemoryServer, ioredisOptions, nodeRedisOptions } = await import('skein-server');
     new (await import('ioredis')).Redis(ioredisOptions(server));
     (await import('redis')).createClient(await nodeRedisOptions(server));
     const { KeyvSkein } = await import('skein-server/keyv');
     new (await import('keyv')).Keyv({ store: new KeyvSkein(server.db) });
     const { default: RedisMock, Cluster } = await import('skein-server/ioredis-mock');
     const value: string | null = await new RedisMock({ data: { k: 'v' } }).duplicate().get('k');
     new Cluster([7000], { scaleReads: 'slave' });
     console.log(port, value, new MemoryServer());`,
  );
  writeFileSync(
    join(home, 'typed.cts'),
    `import { createServer } from 'skein-server';
     import RedisMock from 'skein-server/ioredis-mock';
     import { KeyvSkein } from 'skein-server/keyv';
     createServer().then(({ db }) => [new KeyvSkein(db), new RedisMock().get('k')]);`,
  );
  const options = [
    '--noEmit',
    '--strict',
    '--target',
    'es2022',
    '--module',
    // Unlike nodenext, node16 does not allow CommonJS to import an ES module.
    'node16',
    '--types',
    'node',
    '--ignoreConfig',
  ];
  const { status, stdout } = run(join(modules, 'typescript/bin/tsc'), ...options, 'typed.mts', 'typed.cts');
  expect(stdout).toBe('');
  expect(status).toBe(0);
});

test('stack traces contain function names', () => {
  writeFileSync(
    join(home, 'failing.mjs'),
    `import { createServer } from 'skein-server';
     import { Redis } from 'ioredis';
     const server = await createServer({ 'enable-debug-command': 'yes' });
     const client = new Redis(server.url, { retryStrategy: null });
     client.on('error', () => {});
     client.call('DEBUG', 'PANIC').catch(() => {});
     await server.closed.catch(({ cause }) => console.log(String(cause)));`,
  );
  const { stdout } = run('failing.mjs');
  expect(stdout).toMatch(/DEBUG PANIC\n +at WorkerControl\.\w+ /);
});
