/**
 * The child program of closed-servers.test.ts. It uses every API of a server, closes the server, and prints the
 * resources that remain while it still references every object obtained from the server. Its argument is a Scenario as
 * JSON.
 */
import { once } from 'node:events';
import { lstatSync, readdirSync, readlinkSync } from 'node:fs';
import { readdir } from 'node:fs/promises';
import { queryObjects } from 'node:v8';
import { Redis } from 'ioredis';
import { Keyv } from 'keyv';
import { ioredisOptions } from '../../../src/embedded/adapters/ioredis-connector.ts';
import { KeyvSkein } from '../../../src/embedded/adapters/keyv-store.ts';
import { nodeRedisOptions } from '../../../src/embedded/adapters/node-redis-path.ts';
import { createServer } from '../../../src/embedded/embedded-server.ts';
import type { ServerOptions, SkeinServer } from '../../../src/embedded/program-api.ts';
import { COMMANDS } from '../../../src/features/list.ts';
import { SeededChoice } from '../../e2e/differential/seeded-choice.ts';
import { CommandGenerator, WRITE_COMMANDS } from '../../e2e/fuzz/command-generator.ts';
import { collectPayloads, typeOfGroup, type Words } from '../../e2e/fuzz/sample-keys.ts';
import { waitUntil } from '../../support/wait-until.ts';

export interface Scenario {
  options: ServerOptions;
  /** A command that terminates the server, used instead of `close()`. */
  lastCommand?: Words;
  runsAllCommands?: boolean;
}

export interface Leftovers {
  /**
   * The files and sockets (and, in `threads`, the number of threads) that exist right after the server has closed but
   * did not exist before it started.
   */
  files: string[];
  threads: number;
  /** The decrease in resident memory (RSS) caused by closing the server, without a garbage collection. */
  returnedBytes: number;
  /** The size of the shared memory that is still referenced. */
  heldBytes: number;
  /** The error codes of calls made after the server has closed. */
  codes: string[];
}

const { options, lastCommand, runsAllCommands }: Scenario = JSON.parse(process.argv[2]);
const LINES_PER_COMMAND = 12;
const OTHER_COMMANDS = [
  'FT.CREATE words SCHEMA a TEXT b NUMERIC',
  'HSET document a word b 1',
  'FT.SEARCH words word',
  'FT.AGGREGATE words * GROUPBY 1 @b REDUCE COUNT 0',
  'SCAN 0',
  'INFO everything',
];

function openFiles(): string[] {
  const paths = readdirSync('/proc/self/fd').map((name) => `/proc/self/fd/${name}`);
  // Skip the descriptor that readdirSync itself used, which is closed by now.
  return paths.filter((path) => lstatSync(path, { throwIfNoEntry: false })).map((path) => readlinkSync(path));
}

function sharedBytes(): number {
  const summaries = queryObjects(SharedArrayBuffer, { format: 'summary' });
  return summaries.reduce((sum, text) => sum + Number(/byteLength\]?: (\d+)/.exec(text)![1]), 0);
}

/** Runs every command, because any command may retain references in module-level state (src/env/module-state.ts). */
async function runAllCommands(client: Redis): Promise<void> {
  const bytesOf = (word: string) => Buffer.from(word, 'latin1');
  const call = async ([name, ...words]: Words): Promise<string> => {
    const reply = await client.callBuffer(name, ...words.map(bytesOf));
    return Buffer.isBuffer(reply) ? reply.toString('latin1') : '';
  };
  const payloads = await collectPayloads(call);
  const generator = new CommandGenerator(new SeededChoice(1), payloads);
  const reads = COMMANDS.byId.filter(({ spec }) => spec.flags.includes('readonly') && spec.keys.length > 0);
  for (const command of [...WRITE_COMMANDS, ...reads]) {
    const lines = Array.from({ length: LINES_PER_COMMAND }, () => [
      ...generator.sample(typeOfGroup(command.spec.group)),
      ...generator.sample(typeOfGroup(command.spec.group)),
      // Wrap the command in a transaction, where blocking commands do not block.
      ['MULTI'],
      generator.line(command),
      ['EXEC'],
    ]);
    await Promise.allSettled(lines.flat().map(call));
  }
  for (const line of OTHER_COMMANDS) await call(line.split(' '));
  const vector = (): Words => ['VALUES', '8', ...Array.from({ length: 8 }, () => `${Math.random()}`)];
  await Promise.all(Array.from({ length: 1100 }, (_, i) => call(['VADD', 'graph', ...vector(), `${i}`, 'EF', '16'])));
  await waitUntil('the graph', async () => ((await client.call('VINFO', 'graph')) as unknown[]).at(-1) === 0);
  await call(['VSIM', 'graph', ...vector(), 'EF', '16']);
}

/** Uses the server, and returns every kind of object that a program can obtain from it. */
async function use(server: SkeinServer) {
  const { db } = server;
  const client = new Redis({ ...ioredisOptions(server), retryStrategy: null }).on('error', () => {});
  if (runsAllCommands) await runAllCommands(client);
  await db.async.set('text', 'a'.repeat(100));
  // The text is long enough for LZF, which caches a view of the shard's memory.
  await db.async.call('DUMP', 'text');
  const errors = [await db.async.lpop('text').catch((error) => error)];
  try {
    db.llen('text');
  } catch (error) {
    errors.push(error);
  }
  const keyv = new Keyv({ store: new KeyvSkein(db) });
  await keyv.set('k', 'v');
  const streams = [server.connect(), server.connect().destroy()];
  streams[0].write('PING\r\n');
  await once(streams[0], 'data');
  await server.clock.advance(1);
  const others = [
    db.buffers,
    db.withDatabase(1),
    db.multi(),
    db.async,
    await db.async.subscribe('news'),
    server.share(),
  ];
  const waiting = db.async.blpop('nothing', 0).catch((error) => error);
  return {
    client,
    errors,
    keyv,
    streams,
    others,
    waiting,
    path: await nodeRedisOptions(server),
    snapshot: await server.snapshot(),
  };
}

async function fill({ db }: SkeinServer): Promise<void> {
  for (let i = 0; i < 64; i++) await db.async.setrange(`large:${i}`, 2 ** 20, 'x');
  if (options.dir === undefined) return;
  await db.async.call('BGREWRITEAOF');
  await waitUntil('the rewrite has ended', async () => /aof_rewrites:[1-9]/.test(String(await db.async.call('INFO'))));
}

// Before taking the baseline, make Node.js create the resources that it never releases: the pipes of its event loop,
// and its thread pool.
await readdir('.');
await (await createServer()).close();
const before = { files: openFiles(), threads: readdirSync('/proc/self/task').length };
const server = await createServer(options);
const held = await use(server);
await fill(server);
const residentBytes = process.memoryUsage.rss();
if (lastCommand === undefined) await server.close();
else await Promise.allSettled([held.client.call(lastCommand[0], ...lastCommand.slice(1)), server.closed]);
const returnedBytes = residentBytes - process.memoryUsage.rss();
const files = openFiles().filter((file) => !before.files.includes(file));
const threads = readdirSync('/proc/self/task').length - before.threads;
// Advancing the clock of a closed server must not read memory that has been returned to the OS.
if (!options.ownThread) await server.clock.advance(1);
const calls = [
  async () => server.db.get('k'),
  () => server.db.async.get('k'),
  () => server.flush(),
  () => held.waiting.then((error) => Promise.reject(error)),
];
const codes = await Promise.all(calls.map((call) => call().catch(({ code }) => code)));
Object.assign(globalThis, { server, held });
console.log(JSON.stringify({ files, threads, returnedBytes, heldBytes: sharedBytes(), codes } satisfies Leftovers));
