/**
 * What EVALSHA costs without sockets: scripts that call 1 to 30 commands, beside the same commands without a script.
 *
 *   npx node bench/micro/micro-script.ts [calls] [seconds]
 *
 * Prints CPU time of the thread in ns, so other processes disturb little.
 */
import { favourInlining } from '../../src/env/compiler.ts';
import { Args } from '../../src/resp/args.ts';
import { RequestReader } from '../../src/resp/request-reader.ts';
import { InProcess } from '../../test/unit/commands/in-process.ts';
import { scriptOf } from '../server/scripts/script-calls.ts';

favourInlining();
const CALLS = process.argv[2] === undefined ? [1, 3, 10, 30] : [Number(process.argv[2])];
const SECONDS = Number(process.argv[3] ?? 3);
const KEYS = 10_000;
const REQUESTS = 4096;
const VALUE = 'f3a91c52-7be0-4d1f-9a6e-2c58d0b7e419';

const server = new InProcess({ journalled: false, arenaBytes: 2 ** 30, shards: 2 });
const { dispatcher, executor, reply, session } = server.parts();
const reader = new RequestReader();
const args = new Args();

function frameOf(words: readonly string[]): string {
  return `*${words.length}\r\n${words.map((word) => `$${word.length}\r\n${word}\r\n`).join('')}`;
}

function requestsOf(words: (key: string) => string[]): Buffer {
  const frames = Array.from({ length: REQUESTS }, (_, i) =>
    frameOf(words(String((i * 7919) % KEYS).padStart(12, '0'))),
  );
  return Buffer.from(frames.join(''), 'latin1');
}

/** Runs all requests of a buffer. */
function run(requests: Buffer): void {
  for (let pos = 0; pos < requests.length; ) {
    pos = reader.read(requests, pos, requests.length, args);
    dispatcher.dispatch(session, args);
    executor.batch.clear();
    reply.rewind(0);
  }
}

/** CPU time of one request in ns, the median of rounds that follow the first third of the time. */
function cost(requests: Buffer): number {
  const rounds: number[] = [];
  const ends = performance.now() + SECONDS * 1000;
  while (performance.now() < ends) {
    const before = process.threadCpuUsage();
    for (let i = 0; i < 8; i++) run(requests);
    const { user, system } = process.threadCpuUsage(before);
    rounds.push(((user + system) * 1000) / (8 * REQUESTS));
  }
  const warm = rounds.slice(Math.floor(rounds.length / 3)).sort((a, b) => a - b);
  return warm[warm.length >> 1];
}

for (const count of CALLS) {
  const source = scriptOf(count);
  const sha = server.run('SCRIPT', 'LOAD', source).split('\r\n')[1];
  const keys = (key: string): string[] => [`key:${key}`, `hash:${key}`].slice(0, count === 1 ? 1 : 2);
  const ns = cost(requestsOf((key) => ['EVALSHA', sha, String(keys(key).length), ...keys(key), VALUE]));
  console.log(`EVALSHA of ${count} calls: ${ns.toFixed(0)} ns`);
}
