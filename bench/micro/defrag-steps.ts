/**
 * The CPU time of the steps of active defragmentation, each of which holds a latch: `npm run bench -- defrag [elements] [part of a name]`.
 * The goal is that no step takes more than 2 ms. The first pass of each kind only warms the code up.
 * The max is usually a step in which V8 collects garbage, as `node --trace-gc` shows.
 */
import { maxBlocksPerStep } from '../../src/engine/dispatch/active-defrag.ts';
import { DefragPass } from '../../src/storage/keyspace/defrag-pass.ts';
import { InProcess } from '../../test/unit/commands/in-process.ts';
import { put } from '../../test/unit/commands/seed-keys.ts';

const ELEMENTS = Number(process.argv[2] ?? 300_000);
const FILTER = process.argv[3] ?? '';
const BATCH = 500;

/** Adds the elements with these names under the prefix or key `key`. */
type Add = (server: InProcess, key: string, names: string[]) => void;

const LOADS: Record<string, Add> = {
  'strings with expiry': (server, key, names) => {
    for (const name of names) put(server, key + name, name, server.nowMs + 1e6 + Math.floor(Math.random() * 1e6));
  },
  'one hash': (server, key, names) => server.run('HSET', key, ...names.flatMap((name) => [name, name])),
  'one set': (server, key, names) => server.run('SADD', key, ...names),
  'one sorted set': (server, key, names) => server.run('ZADD', key, ...names.flatMap((name) => [Math.random(), name])),
  'one list': (server, key, names) => server.run('RPUSH', key, ...names.map((name) => name.padEnd(100))),
  'one stream': (server, key, names) => {
    for (const name of names.slice(0, BATCH / 10)) server.run('XADD', key, '*', 'field', name.padEnd(1000));
  },
};

/** Returns a server whose slabs are half full: database 1 has grown in turns with database 0, and is flushed. */
function sparseServer(add: Add, elements: number): InProcess {
  const server = new InProcess({ journalled: false });
  const [ks] = server.access.spaces;
  for (let first = 0; first < elements; first += BATCH) {
    const names = Array.from({ length: BATCH }, (_, n) => `element:${first + n}`);
    for (let turn = 0; turn < 2; turn++) {
      add(server, 'key', names);
      server.run('SWAPDB', 0, 1);
    }
  }
  ks.flush(1);
  while (ks.hasDropped) ks.freeDropped(1000);
  return server;
}

function threadMicros(): number {
  // Linux updates the time of a thread only at a tick of the scheduler, or when the time of its process is read.
  process.cpuUsage();
  const { user, system } = process.threadCpuUsage();
  return user + system;
}

/** Runs one pass. Returns the sorted times of its steps in microseconds, and the number of blocks that it has moved. */
function timePass(server: InProcess, hasSnapshot: boolean): { micros: number[]; hits: number } {
  const { spaces, snapshots } = server.access;
  if (hasSnapshot) snapshots[0].begin();
  const pass = new DefragPass(spaces[0]);
  const micros: number[] = [];
  for (let hasMore = true; hasMore; ) {
    const began = threadMicros();
    hasMore = pass.step(maxBlocksPerStep(spaces[0].arena));
    micros.push(threadMicros() - began);
  }
  return { micros: micros.sort((a, b) => a - b), hits: pass.mover.hits };
}

console.log('| data | snapshot | blocks moved | steps | median µs | p99 µs | max µs |\n|---|---|---|---|---|---|---|');
for (const [name, add] of Object.entries(LOADS).filter(([name]) => name.includes(FILTER))) {
  for (const hasSnapshot of [false, true]) {
    timePass(sparseServer(add, Math.min(ELEMENTS, 20_000)), hasSnapshot);
    const { micros, hits } = timePass(sparseServer(add, ELEMENTS), hasSnapshot);
    const times = [0.5, 0.99, 1].map((share) => micros[Math.ceil(share * micros.length) - 1]);
    console.log(`| ${[name, hasSnapshot ? 'yes' : 'no', hits, micros.length, ...times].join(' | ')} |`);
  }
}
