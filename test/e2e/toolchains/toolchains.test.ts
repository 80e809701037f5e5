/**
 * Tests the packed package under bundlers, other runtimes and Jest. Each of them runs programs/use-servers.cjs. Bundles
 * run in a directory where the package cannot be resolved, so they must be self-contained. package.json declares the
 * tools, and install-tools.sh installs the other runtimes.
 */
import { execFile, spawn } from 'node:child_process';
import { cpSync, mkdirSync, mkdtempSync, readFileSync, realpathSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { build } from 'esbuild';
import { afterAll, beforeAll, describe, expect, onTestFinished, test } from 'vitest';
import webpack from 'webpack';
import { ERROR_CODES } from '../../../src/embedded/errors.ts';
import { describeWith } from '../../support/describe-with.ts';
import { installPackage, tarball } from '../../support/packed-package.ts';
import { PROJECT_DIRECTORY, REFERENCES } from '../../support/server-command.ts';
import { freePort } from '../../support/server-process.ts';
import { waitUntil } from '../../support/wait-until.ts';

const TOOLS = join(REFERENCES, 'toolchains');
const [BUN, DENO, NEXT, NODE_24] = ['bun', 'deno', 'next', 'node'].map((name) =>
  join(TOOLS, 'node_modules/.bin', name),
);
const NODE = process.execPath;
const ENV = { ...process.env, NO_COLOR: '1', NEXT_TELEMETRY_DISABLED: '1', DENO_NO_UPDATE_CHECK: '1' };

const root = realpathSync(mkdtempSync(join(tmpdir(), 'skein-toolchains-')));
const home = join(root, 'home');
const bundles = join(root, 'bundles');
const skein = join(home, 'node_modules/skein-server/bin/skein.js');

beforeAll(async () => {
  await installPackage(home);
  cpSync(join(import.meta.dirname, 'programs'), home, { recursive: true });
  writeFileSync(join(home, 'package.json'), '{}');
  mkdirSync(bundles);
}, 240_000);
afterAll(() => rmSync(root, { recursive: true, force: true }));

/** Runs a program until it exits. `output` is its stdout followed by its stderr. */
function run(program: string, args: string[], cwd = home): Promise<{ failed: boolean; output: string }> {
  return new Promise((resolve) =>
    execFile(program, args, { cwd, env: ENV, timeout: 220_000, killSignal: 'SIGKILL' }, (error, stdout, stderr) =>
      resolve({ failed: error !== null, output: stdout + stderr }),
    ),
  );
}

const prints = (output: string) => ({ failed: false, output: `${output}\n` });

test('the bundled library can load the code of every command', async () => {
  const { failed, output } = await run(NODE, ['all-commands.cjs']);
  expect(failed, output).toBe(false);
  const { count, failures } = JSON.parse(output) as { count: number; failures: string[] };
  expect(failures).toEqual([]);
  expect(count).toBeGreaterThan(400);
});

test('an uncaught error prints its message without pages of minified code', async () => {
  const program = "require('skein-server').createServer().then(({ db }) => [db.set('key', 'text'), db.incr('key')])";
  const { output } = await run(NODE, ['--eval', program]);
  expect(output.slice(-3000)).toContain('not an integer');
  expect(output.length).toBeLessThan(5000);
});

test.each([
  ['publint', 'run', '--strict'],
  ['attw', '--no-definitely-typed'],
])('%s finds nothing wrong with the package', async (name, ...args) => {
  const program = join(import.meta.dirname, 'node_modules/.bin', name);
  const { failed, output } = await run(NODE, [program, ...args, await tarball()]);
  expect(failed, output).toBe(false);
});

describe('a bundle', () => {
  test.each([
    ['cjs', 'main.cjs', false],
    ['esm', 'main.mjs', true],
  ] as const)('of esbuild in the format %s works', async (format, name, minify) => {
    const outfile = join(bundles, name);
    const entryPoints = [join(home, 'main.mjs')];
    const { warnings } = await build({ entryPoints, outfile, format, minify, bundle: true, platform: 'node' });
    expect(warnings).toEqual([]);
    expect(await run(NODE, [outfile], bundles)).toEqual(prints('works attaches'));
  });

  test('of webpack works', async () => {
    const compiler = webpack({
      mode: 'production',
      target: 'node',
      context: home,
      entry: './main.mjs',
      output: { path: bundles, filename: 'webpack.cjs' },
      // The test of esbuild covers minifying, which takes webpack much longer than everything else here.
      optimization: { minimize: false },
    });
    const report = await new Promise((resolve, reject) =>
      compiler.run((error, stats) => (error ? reject(error) : resolve(stats?.toString('errors-warnings')))),
    );
    expect(report).toBe('webpack compiled successfully');
    expect(await run(NODE, ['webpack.cjs'], bundles)).toEqual(prints('works attaches'));
  });
});

describeWith([NEXT], 'Next.js', () => {
  test('runs servers in a route handler, without any configuration for the package', async () => {
    // Create the application inside TOOLS, where Next.js is installed, because Next.js does not follow symlinks out of
    // its root directory.
    const app = mkdtempSync(join(TOOLS, 'app-'));
    onTestFinished(() => rmSync(app, { recursive: true, force: true }));
    cpSync(join(home, 'node_modules/skein-server'), join(app, 'node_modules/skein-server'), { recursive: true });
    cpSync(join(home, 'route.mjs'), join(app, 'app/route.js'));
    cpSync(join(home, 'use-servers.cjs'), join(app, 'use-servers.cjs'));
    const config = { turbopack: { root: TOOLS }, experimental: { cpus: 1 } };
    writeFileSync(join(app, 'next.config.mjs'), `export default ${JSON.stringify(config)};`);
    const built = await run(NODE, [NEXT, 'build'], app);
    expect(built.failed, built.output).toBe(false);
    rmSync(join(app, 'node_modules'), { recursive: true });

    const port = String(await freePort());
    const next = spawn(NODE, [NEXT, 'start', '-H', '127.0.0.1', '-p', port], { cwd: app, env: ENV });
    onTestFinished(() => void next.kill('SIGKILL'));
    let output = '';
    const note = (text: unknown): void => {
      output += String(text);
    };
    next.on('error', note);
    for (const stream of [next.stdout, next.stderr]) stream.on('data', note);
    await waitUntil('Next.js to listen', () => output.includes('Ready') || next.exitCode !== null);
    expect(output).toContain('Ready');
    expect(await (await fetch(`http://127.0.0.1:${port}/`)).text(), output).toBe('works');
  });
});

const OWN_MODULES = join(import.meta.dirname, 'node_modules');

function runJest(flags: string[], config: object): ReturnType<typeof run> {
  // Provide ioredis through modulePaths instead of installing it: only the mock needs it, and the other programs must
  // not be able to resolve it.
  const text = JSON.stringify({ ...config, modulePaths: [join(PROJECT_DIRECTORY, 'node_modules')] });
  const args = ['--config', text, '--watchman=false', '--cacheDirectory', join(root, 'jest')];
  return run(NODE, [...flags, join(OWN_MODULES, 'jest/bin/jest.js'), '--runInBand', ...args]);
}

test('under Jest with ES modules, the servers of finished files are freed', async () => {
  for (let i = 0; i < 5; i++) cpSync(join(home, 'kept-servers.mjs'), join(home, `${i}.kept.mjs`));
  const config = { testRegex: '\\.kept\\.mjs$', transform: {}, reporters: ['default', './servers-reporter.cjs'] };
  const { failed, output } = await runJest(['--experimental-vm-modules', '--expose-gc'], config);
  expect(failed, output).toBe(false);
  expect(output).toMatch(/^0 of \d{3,} buffers are left/m);
});

test.each(['node', 'jsdom'])('Jest with the environment %s runs servers', async (name) => {
  const config = { testEnvironment: join(OWN_MODULES, `jest-environment-${name}`), testRegex: '\\.jest\\.cjs$' };
  const { failed, output } = await runJest([], config);
  expect(failed, output).toBe(false);
  expect(output).toContain('6 passed');
});

test.each([
  ['node', false, 'toEqual'],
  ['jsdom', false, 'toEqual'],
  ['node', true, 'toStrictEqual'],
])('a Jest file (%s) opens the directory of globalSetup (ownThread: %s)', async (name, ownThread, matcher) => {
  const dir = mkdtempSync(join(root, 'data-'));
  const open = (more = {}) => `await require('skein-server').createServer(${JSON.stringify({ dir, ...more })})`;
  const files = {
    setup: `module.exports = async () => (globalThis.skein = ${open({ ownThread })}).db.hset('h', { a: '1' });`,
    teardown: 'module.exports = () => globalThis.skein.close();',
    opener: `test.each([1, 2])('shares the data', async (round) => {
      const server = ${open()};
      expect(server.db.transaction((db) => db.incr('round'))).toBe(round);
      await server.db.async.hset('h', { b: '2' });
      expect(server.db.hgetall('h')).${matcher}({ a: '1', b: '2' });
      await server.close();
    }, 120_000);`,
  };
  for (const [file, code] of Object.entries(files)) writeFileSync(join(home, `realm-${file}.cjs`), code);
  const { failed, output } = await runJest([], {
    testEnvironment: join(OWN_MODULES, `jest-environment-${name}`),
    testRegex: 'realm-opener\\.cjs$',
    globalSetup: './realm-setup.cjs',
    globalTeardown: './realm-teardown.cjs',
  });
  expect(failed, output).toBe(false);
  expect(output).toContain('2 passed');
});

describeWith([BUN], 'Bun', () => {
  test('runs servers, and refuses share()', async () => {
    expect(await run(BUN, ['main.mjs'])).toEqual(prints('works SKEIN_UNSUPPORTED_RUNTIME'));
  });
});

describeWith([DENO], 'Deno', () => {
  const deno = (...args: string[]) => run(DENO, ['run', '--allow-all', ...args]);

  test('runs servers, and refuses share()', async () => {
    expect(await deno('main.mjs')).toEqual(prints('works SKEIN_UNSUPPORTED_RUNTIME'));
  });

  test('refuses a journal, at the start and later', async () => {
    const atStart = await deno('refusals.cjs', JSON.stringify({ dir: root, appendonly: true }));
    expect(atStart.output).toMatch(/^SKEIN_UNSUPPORTED_RUNTIME: appendonly does not work in Deno.*use save/);
    const later = await deno('refusals.cjs', JSON.stringify({ dir: root, appendonly: false }));
    expect(later.output).toMatch(/^ERR: .*appendonly does not work in Deno/);
  });

  test('refuses to run the standalone server, with a one-line error', async () => {
    const output = expect.stringMatching(/^The server needs Node\.js.*\n$/);
    expect(await deno(skein, '--port', '0')).toEqual({ failed: true, output });
  });
});

describeWith([NODE_24], 'Node.js 24', () => {
  test.each([
    ['import', 'main.mjs'],
    ['require', 'refusals.cjs'],
    ['the program', skein],
  ])('%s names the version that is needed', async (_, file) => {
    const { failed, output } = await run(NODE_24, [file]);
    expect(failed).toBe(true);
    expect(output).toMatch(/Skein needs Node\.js 26\.9 or later; this is 24\./);
    expect(output.length, output).toBeLessThan(2000);
  });
});

test('the permission model without threads refuses the options that need them', async () => {
  const { output } = await run(NODE, ['--permission', '--allow-fs-read=*', 'refusals.cjs', '{"ownThread":true}']);
  expect(output).toMatch(/^SKEIN_UNSUPPORTED_RUNTIME: .*--allow-worker\n/);
});

test('the guide lists every error code', () => {
  const guide = readFileSync(join(PROJECT_DIRECTORY, 'docs/guide/toolchains.md'), 'utf8');
  expect(Array.from(guide.matchAll(/(?<=^\| (?:`\w+`, )*)`(SKEIN_\w+)`/gm), ([, code]) => code).sort()).toEqual(
    ERROR_CODES.toSorted(),
  );
});
