/**
 * A thread of journal-threads.test.ts. It appends units under latches, drains after each batch, and waits until they
 * are durable.
 */
import { parentPort, workerData } from 'node:worker_threads';
import { Doorbell } from '../../../../native-free-shm/sync/doorbell.ts';
import { LATCH_WORDS, Latch } from '../../../../native-free-shm/sync/latch.ts';
import { systemScheduler } from '../../../../native-free-shm/sync/scheduler.ts';
import { SpinLimits } from '../../../../native-free-shm/sync/spin-limits.ts';
import { systemFiles } from '../../../../src/env/files.ts';
import { Journal, publishTransaction } from '../../../../src/storage/journal/journal.ts';
import { JournalControl } from '../../../../src/storage/journal/journal-control.ts';
import type { JournalMemory } from '../../../../src/storage/journal/journal-memory.ts';

export interface AppendThreadData {
  journal: JournalMemory;
  doorbells: SharedArrayBuffer;
  latches: SharedArrayBuffer;
  thread: number;
  batches: number;
  /** The thread waits for durability once per this many batches. */
  waitEvery: number;
}

const { journal: memory, doorbells, latches, thread, batches, waitEvery } = workerData as AppendThreadData;
const bellWords = new Int32Array(doorbells);
const bells = Array.from({ length: 4 }, (_, i) => new Doorbell(bellWords, i * 16));
const latchWords = new Int32Array(latches);
const shardLatches = Array.from(
  { length: memory.shards },
  (_, i) => new Latch(latchWords, i * LATCH_WORDS, thread, bells, new SpinLimits(systemScheduler)),
);
const journals = shardLatches.map((_, shard) => new Journal(memory, shard, systemFiles));
const control = new JournalControl(memory);

let seed = thread * 7919;
function random(below: number): number {
  seed = (Math.imul(seed, 1103515245) + 12345) & 0x7fffffff;
  return (seed >>> 8) % below;
}

function acquire(shard: number): void {
  const latch = shardLatches[shard];
  while (!latch.acquireSpin()) {
    if (latch.enqueue()) return;
    bells[thread].waitSync(1000);
  }
}

const values = ['', 'x', 'y'.repeat(50), 'z'.repeat(700)].map((text) => Buffer.from(text));

/** Appends this thread's unit number `sequence` to these shards. */
function unit(shards: number[], sequence: number): void {
  for (const shard of shards) acquire(shard);
  const parts = shards.map((shard) => journals[shard]);
  for (const journal of parts) {
    journal.begin(sequence + 1);
    if (parts.length > 1) journal.transactionOpen();
    journal.command(0, 4);
    journal.argText(shards.length > 1 ? 'TX' : 'ONE');
    journal.argNumber(thread);
    journal.argNumber(sequence);
    const value = values[random(4)];
    journal.arg(value, 0, value.length);
  }
  publishTransaction(parts);
  for (const shard of shards) shardLatches[shard].release();
}

const ends = new Float64Array(memory.shards);
let sequence = 0;
let rings = 0;
for (let batch = 1; batch <= batches; batch++) {
  for (let i = random(12); i >= 0; i--) {
    const first = random(memory.shards);
    unit(random(4) === 0 ? [0, 1] : [first], sequence++);
  }
  for (const journal of journals) {
    ends[journal.shard] = journal.head();
    while (journal.written() < ends[journal.shard]) journal.drain();
  }
  if (batch % waitEvery !== 0) continue;
  const behind = (): boolean => journals.some((journal) => journal.durable() < ends[journal.shard]);
  while (behind()) {
    control.register(thread);
    control.requestSync();
    if (!behind()) break;
    rings++;
    if (!bells[thread].waitSync(20_000)) throw new Error('a ring was lost');
  }
}
parentPort!.postMessage({ units: sequence, rings });
