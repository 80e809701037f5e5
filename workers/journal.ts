/**
 * The journal thread: runs the committer when it is woken, and ends on request. It blocks in fsync, so it has no event
 * loop; it reports to the acceptor by messages (JournalReport).
 */
import { parentPort, workerData } from 'node:worker_threads';
import { Doorbell } from '../native-free-shm/sync/doorbell.ts';
import { LatencyEvents } from '../src/engine/stats/latency-events.ts';
import { systemClock } from '../src/env/clock.ts';
import { systemFiles } from '../src/env/files.ts';
import { Committer } from '../src/storage/journal/committer.ts';
import { GLOBAL, type JournalMemory } from '../src/storage/journal/journal-memory.ts';

export interface JournalThreadData {
  journal: JournalMemory;
  /** Doorbells by thread number, `stride` Int32 words apart, the first at word `first`. */
  doorbells: { memory: SharedArrayBuffer; first: number; stride: number; threads: number };
  /** What LATENCY needs: the event log, the numeric settings, and the index of the threshold among them. */
  latency?: { events: SharedArrayBuffer; numbers: SharedArrayBuffer; threshold: number };
}

const { journal, doorbells, latency } = workerData as JournalThreadData;

/** Returns a function that records slow syncs for LATENCY. */
function latencyNoter(to: NonNullable<JournalThreadData['latency']>): (ms: number) => void {
  const numbers = new Float64Array(to.numbers);
  const events = new LatencyEvents(to.events);
  return (ms) => {
    const thresholdMs = numbers[to.threshold];
    if (thresholdMs > 0 && ms >= thresholdMs) events.add('aof-fsync-always', ms, systemClock.wallMs());
  };
}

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
    syncedForAlways: latency && latencyNoter(latency),
  });
  parentPort!.postMessage('running');
  while (Atomics.load(words, GLOBAL.stop) === 0) bell.waitSync(committer.tick());
  committer.finish();
}

runCommitter();
