/**
 * Compares the library of the working tree with earlier commits, in alternating short runs. Each build runs in a
 * process of its own, which is restarted several times, because V8 does not optimize the same code in the same way each
 * time.
 *
 *   npm run bench -- library-pairs <commit>… [--starts 6] [--rounds 8] [--keys 300000]
 */
import { type ChildProcess, spawn } from 'node:child_process';
import { once } from 'node:events';
import { join } from 'node:path';
import { parseArgs } from 'node:util';
import { median } from '../../../src/tools/tune/rounds.ts';
import { PROJECT_DIRECTORY } from '../../../test/support/server-command.ts';
import { serverOfTree, unpackCommit } from '../../support/earlier-commit.ts';
import { percentile } from '../../support/reply-times.ts';
import { tableHead, tableLine } from '../../support/run-options.ts';

const LOADS = ['GET', 'SET', 'GET in an attached thread'];
const WARM_UP_ROUNDS = 4;

/** The loops of the server's thread and of an attached thread. Each returns the nanoseconds per call. */
const LOOPS = `
const value = 'v'.repeat(64), CALLS = 60000;
const keys = Array.from({ length: count }, () => Buffer.from('user:' + Math.floor(Math.random() * count)).toString());
let next = 0;
function get(db) {
  const began = performance.now();
  for (let i = 0; i < CALLS; i++) if (db.get(keys[next++ % count]).length !== 64) throw new Error('a value is lost');
  return ((performance.now() - began) * 1e6) / CALLS;
}
function set(db) {
  const began = performance.now();
  for (let i = 0; i < CALLS; i++) db.set(keys[next++ % count], value);
  return ((performance.now() - began) * 1e6) / CALLS;
}`;
const THREAD = `
const { parentPort, workerData: { path, shared, count } } = require('node:worker_threads');
const db = require(path).attach(shared);
${LOOPS}
parentPort.on('message', () => parentPort.postMessage(get(db)));`;
/**
 * Answers each message with the result of that load. The server is shared only when the last load is first asked for.
 */
const PROGRAM = `
const [path, count] = [process.argv[1], Number(process.argv[2])];
${LOOPS}
require(path).createServer({ port: false }).then((server) => {
  const { db } = server;
  for (let i = 0; i < count; i++) db.set('user:' + i, value);
  let thread;
  process.on('message', (load) => {
    if (load < 2) return process.send(load === 0 ? get(db) : set(db));
    const workerData = { path, shared: server.share(), count };
    thread ??= new worker_threads.Worker(${JSON.stringify(THREAD)}, { eval: true, workerData, execArgv: [] });
    thread.once('message', (nanos) => process.send(nanos)).postMessage(null);
  });
  process.send(0);
});`;

const text = { type: 'string' } as const;
const { values, positionals: commits } = parseArgs({
  allowPositionals: true,
  options: {
    starts: { ...text, default: '6' },
    rounds: { ...text, default: '8' },
    keys: { ...text, default: '300000' },
  },
});
if (commits.length === 0) throw new Error('name the commits to compare with');
const trees = [PROJECT_DIRECTORY, ...commits.map(unpackCommit)];
for (const tree of trees) serverOfTree(tree);

async function start(tree: string): Promise<ChildProcess> {
  const words = ['--input-type=commonjs', '--eval', PROGRAM, join(tree, 'dist/library/index.cjs'), values.keys];
  const child = spawn(process.execPath, words, { stdio: ['ignore', 'inherit', 'inherit', 'ipc'] });
  await once(child, 'message');
  return child;
}

/** Runs one load in each process, beginning with process `first`. Returns the nanoseconds per call, by process. */
async function round(children: readonly ChildProcess[], load: number, first: number): Promise<number[]> {
  const nanos: number[] = [];
  for (let i = 0; i < children.length; i++) {
    const at = (first + i) % children.length;
    children[at].send(load);
    [nanos[at]] = await once(children[at], 'message');
  }
  return nanos;
}

const results = LOADS.map((): number[][] => []);
for (let starts = 0; starts < Number(values.starts); starts++) {
  const children = await Promise.all(trees.map(start));
  for (const loads of [[0, 1], [2]])
    for (let i = -WARM_UP_ROUNDS; i < Number(values.rounds); i++)
      for (const load of loads) {
        const nanos = await round(children, load, i + WARM_UP_ROUNDS + starts);
        if (i >= 0) results[load].push(nanos);
      }
  for (const child of children) child.kill('SIGKILL');
}

function ratio(rounds: readonly number[][], tree: number): string {
  const ratios = rounds.map((nanos) => nanos[0] / nanos[tree]);
  return `${median(ratios).toFixed(3)} (${percentile(ratios, 0.25).toFixed(2)} – ${percentile(ratios, 0.75).toFixed(2)})`;
}

console.log(`Time per call, this tree ÷ the commit: median (quartiles) of ${results[0].length} rounds\n`);
console.log(tableHead(['load', 'ns in this tree', ...commits]));
for (const [load, rounds] of results.entries()) {
  const own = median(rounds.map(([nanos]) => nanos)).toFixed(0);
  console.log(tableLine([LOADS[load], own, ...commits.map((_, i) => ratio(rounds, i + 1))]));
}
