/**
 * The time of a GET under `appendfsync always` while other clients write other keys, compared with stock Redis.
 *
 *   npx node bench/server/reads-beside-writes.ts [--rounds 5] [--reads 3000] [--writers 0,1,10] [--workers 1,2]
 */
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { parseArgs } from 'node:util';
import { median } from '../../src/tools/tune/rounds.ts';
import { SKEIN } from '../../test/support/server-command.ts';
import { waitUntil } from '../../test/support/wait-until.ts';
import { measure } from '../support/compare-measure.ts';
import { type Contender, infoNumber, startContenders, stopContenders } from '../support/compare-servers.ts';
import { loadKeys } from '../support/load-keys.ts';

const DATA = { keys: 10_000, valueBytes: 16 };
const MAX_WRITES = 10_000_000;

/** Starts the writers. Returns the function that ends them. */
function startWriters(port: number, writers: number): () => Promise<unknown> {
  if (writers === 0) return async () => {};
  const words = ['-p', port, '-c', writers, '-n', MAX_WRITES, '-r', DATA.keys, 'SET', 'other:__rand_int__', 'value'];
  const program = spawn('redis-benchmark', words.map(String), { stdio: 'ignore' });
  const ended = once(program, 'exit');
  return () => {
    program.kill();
    return ended;
  };
}

/** Returns p50 and p99 of GET in ms, and the writes per second meanwhile. */
async function readBeside(contender: Contender, writers: number, requests: number): Promise<number[]> {
  const writes = async () => (await infoNumber(contender.process, 'rdb_changes_since_last_save'))!;
  const idle = await writes();
  const endWriters = startWriters(contender.process.port, writers);
  try {
    await waitUntil('the writers have begun', async () => (await writes()) >= idle + 10 * writers);
    const [before, began] = [await writes(), performance.now()];
    const { p50Ms, p99Ms } = await measure(contender, { operation: 'get', pipeline: 1, clients: 1, requests, ...DATA });
    return [p50Ms, p99Ms, (((await writes()) - before) * 1000) / (performance.now() - began)];
  } finally {
    await endWriters();
  }
}

async function compare(
  contenders: readonly Contender[],
  writers: number,
  rounds: number,
  reads: number,
): Promise<void> {
  const samples = contenders.map((): number[][] => []);
  // the first round warms up
  for (let round = 0; round <= rounds; round++)
    for (const [i, contender] of contenders.entries()) samples[i].push(await readBeside(contender, writers, reads));
  for (const [i, { name }] of contenders.entries()) {
    const [p50, p99, writes] = [0, 1, 2].map((at) => median(samples[i].slice(1).map((sample) => sample[at])));
    console.log(`| ${writers} | ${name} | ${p50.toFixed(3)} | ${p99.toFixed(3)} | ${Math.round(writes)} |`);
  }
}

async function main(): Promise<void> {
  const text = { type: 'string' } as const;
  const { values } = parseArgs({
    options: {
      rounds: { ...text, default: '5' },
      reads: { ...text, default: '3000' },
      writers: { ...text, default: '0,1,10' },
      workers: { ...text, default: '1,2' },
    },
  });
  const numbers = (list: string) => list.split(',').map(Number);
  const contenders = await startContenders(SKEIN, numbers(values.workers), 'always');
  try {
    for (const { process } of contenders) await loadKeys({ port: process.port, ...DATA, order: 'scattered' });
    console.log('| writers | server | GET p50 ms | GET p99 ms | SET per second |\n| --- | --- | --- | --- | --- |');
    for (const writers of numbers(values.writers))
      await compare(contenders, writers, Number(values.rounds), Number(values.reads));
  } finally {
    await stopContenders(contenders);
  }
}

await main();
