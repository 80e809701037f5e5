/**
 * The journal thread: runs the committer whenever its doorbell rings or the committer's timeout expires, until the stop
 * flag is set. It blocks in fsync, so it runs no event loop. It reports to the acceptor by messages (JournalReport).
 */
import { parentPort, workerData } from 'node:worker_threads';
import { Doorbell } from '../native-free-shm/sync/doorbell.ts';
import { systemClock } from '../src/env/clock.ts';
import { systemFiles } from '../src/env/files.ts';
import { Committer } from '../src/storage/journal/committer.ts';
import { GLOBAL, type JournalMemory } from '../src/storage/journal/journal-memory.ts';

export interface JournalThreadData {
  journal: JournalMemory;
  /** The location of all threads' doorbells: thread t's doorbell is at Int32 word `first + t * stride` of `memory`. */
  doorbells: { memory: SharedArrayBuffer; first: number; stride: number; threads: number };
}

const { journal, doorbells } = workerData as JournalThreadData;

function runCommitter(): void {
  const words = new Int32Array(journal.control);
  const bell = new Doorbell(words, GLOBAL.bell);
  const bellWords = new Int32Array(doorbells.memory);
  const threads = Array.from(
    { length: doorbells.threads },
    (_, thread) => new Doorbell(bellWords, doorbells.first + thread * doorbells.stride),
  );
  const committer = new Committer({
    memory: journal,
    files: systemFiles,
    clock: systemClock,
    ring: (thread) => threads[thread].ring(),
    report: (report) => parentPort!.postMessage(report),
  });
  parentPort!.postMessage('running');
  while (Atomics.load(words, GLOBAL.stop) === 0) bell.waitSync(committer.tick());
  committer.finish();
}

runCommitter();
