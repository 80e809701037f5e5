/** Programs that end before any timer of their server fires must still keep their directory small. */
import { execFile } from 'node:child_process';
import { readdirSync, statSync } from 'node:fs';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { describe, expect, test } from 'vitest';
import { bundleLibrary } from '../../../build/cached-build.ts';
import type { ServerOptions } from '../../../src/embedded/program-api.ts';
import { newDirectory } from './surroundings.ts';

const DATA_BYTES = 2_000_000;
const CLOSE = 'await server.close()';
const EXIT = 'process.exit()';
/** The code for a value that cannot be compressed. */
const VALUE = `require('node:crypto').randomBytes(${DATA_BYTES / 100})`;
const repeated = (call: string): string => `for (let i = 0; i < 100; i++) ${call}`;
const FILL = repeated(`db.set('k' + i, ${VALUE})`);

/** Runs a program that opens a server and executes `statements`. Returns its output. */
async function run(
  options: ServerOptions & { 'rdb-key-save-delay'?: number },
  ...statements: string[]
): Promise<string> {
  const code = `require(${JSON.stringify(await bundleLibrary())})
    .createServer(${JSON.stringify({ port: false, ...options })})
    .then(async (server) => { const { db } = server; ${statements.join(';')} })`;
  return (await promisify(execFile)(process.execPath, ['--no-warnings', '-e', code])).stdout.trim();
}

function filesIn(dir: string): string[] {
  const entries = readdirSync(dir, { recursive: true, withFileTypes: true });
  return entries.filter((entry) => entry.isFile()).map(({ parentPath, name }) => join(parentPath, name));
}

const bytesIn = (dir: string): number => filesIn(dir).reduce((sum, path) => sum + statSync(path).size, 0);

describe.each([{ ownThread: false }, { ownThread: true, shards: 4 }])('with %j', (options) => {
  test('close() leaves about the size of the data', async () => {
    const dir = newDirectory();
    await run({ dir, ...options }, FILL, FILL, FILL, FILL, FILL, CLOSE);
    expect(bytesIn(dir)).toBeLessThan(1.1 * DATA_BYTES);
    expect(await run({ dir }, 'console.log(`` + db.dbsize())', "db.del(...db.keys('*'))", CLOSE)).toBe('100');
    await run({ dir, ...options }, CLOSE);
    expect(bytesIn(dir)).toBeLessThan(0.1 * DATA_BYTES);
  });

  test('without close(), the next run removes what was overwritten', async () => {
    const dir = newDirectory();
    for (const count of ['1', '2', '3']) {
      expect(await run({ dir, ...options }, FILL, FILL, FILL, 'console.log(`` + db.incr(`runs`))', EXIT)).toBe(count);
      expect(bytesIn(dir)).toBeLessThan(4.1 * DATA_BYTES);
    }
  });
});

test.each([
  ['keys', `db.psetex('k' + i, 60000, ${VALUE})`],
  ['hash fields', `{ db.hset('h', 'f' + i, ${VALUE}); db.call('HPEXPIRE', 'h', 60000, 'FIELDS', 1, 'f' + i) }`],
])('%s that expire between two runs are removed', async (_, write) => {
  const dir = newDirectory();
  await run({ dir }, 'await server.clock.set(Date.now() - 3600_000)', repeated(write), CLOSE);
  expect(bytesIn(dir)).toBeGreaterThan(DATA_BYTES);
  await run({ dir }, EXIT);
  expect(bytesIn(dir)).toBeLessThan(0.1 * DATA_BYTES);
});

test.each([
  ['without overwritten data', {}, [FILL]],
  ['with auto-aof-rewrite-percentage 0', { 'auto-aof-rewrite-percentage': 0 }, [FILL, FILL, FILL]],
  ['below an explicit minimum size', { 'auto-aof-rewrite-min-size': '10mb' }, [FILL, FILL, FILL]],
])('nothing is rewritten %s', async (_, options, writes) => {
  const dir = newDirectory();
  await run({ dir, ...options }, ...writes, CLOSE);
  expect(filesIn(dir).filter((path) => path.endsWith('.rdb'))).toEqual([]);
});

test('the increments of an interrupted rewrite still count', async () => {
  const dir = newDirectory();
  await run({ dir, 'rdb-key-save-delay': 1e6 }, FILL, FILL, FILL, "await db.async.call('BGREWRITEAOF')", EXIT);
  const info = await run({ dir, 'auto-aof-rewrite-percentage': 0 }, "console.log(db.call('INFO'))", CLOSE);
  expect(Number(/aof_current_size:(\d+)/.exec(info)![1])).toBeGreaterThan(3 * DATA_BYTES);
  await run({ dir }, EXIT);
  expect(bytesIn(dir)).toBeLessThan(1.1 * DATA_BYTES);
});

test('close() completes a running rewrite', async () => {
  const dir = newDirectory();
  await run({ dir, 'rdb-key-save-delay': 1000 }, FILL, "await db.async.call('BGREWRITEAOF')", CLOSE);
  expect(filesIn(dir).filter((path) => path.endsWith('.incr.aof'))).toHaveLength(1);
});

test('an exit during a snapshot leaves no temporary file', async () => {
  const dir = newDirectory();
  const hasFile = `fs.existsSync(path.join(${JSON.stringify(dir)}, 'temp-' + process.pid + '.rdb'))`;
  const save = ["await db.async.call('BGSAVE')", `while (!${hasFile}) await new Promise(setImmediate)`];
  await run({ dir, appendonly: false, 'rdb-key-save-delay': 1e6 }, FILL, ...save, EXIT);
  expect(filesIn(dir).filter((path) => path.endsWith('.rdb'))).toEqual([]);
});
