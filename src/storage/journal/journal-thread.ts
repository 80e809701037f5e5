/**
 * The body of the journal thread: runs the committer whenever its doorbell rings or the committer's timeout expires,
 * until the stop flag is set. The caller does the waiting, so that a simulation can run the thread without blocking.
 */
import { Doorbell } from '../../../native-free-shm/sync/doorbell.ts';
import { Committer, type CommitterDeps, type JournalReport } from './committer.ts';
import { GLOBAL, type JournalMemory } from './journal-memory.ts';

export interface JournalThreadData {
  journal: JournalMemory;
  /** The location of all threads' doorbells: thread t's doorbell is at Int32 word `first + t * stride` of `memory`. */
  doorbells: { memory: SharedArrayBuffer; first: number; stride: number; threads: number };
}

/** A message to the acceptor. The first message is 'running'. */
export type JournalMessage = JournalReport | 'running';

/**
 * Creates the journal thread's loop. Each of the `steps` yields a timeout in ms; the caller must wait for `bell` for at
 * most that long before it runs the next step. The last step writes, syncs and seals the files.
 */
export function journalThread(
  { journal, doorbells }: JournalThreadData,
  { files, clock, sleep }: Pick<CommitterDeps, 'files' | 'clock' | 'sleep'>,
  report: (message: JournalMessage) => void,
): { bell: Doorbell; steps: Generator<number, void, void> } {
  const words = new Int32Array(journal.control);
  const bellWords = new Int32Array(doorbells.memory);
  const threads = Array.from(
    { length: doorbells.threads },
    (_, thread) => new Doorbell(bellWords, doorbells.first + thread * doorbells.stride),
  );
  const ring = (thread: number): void => threads[thread].ring();
  const committer = new Committer({ memory: journal, files, clock, sleep, ring, report });
  function* steps(): Generator<number, void, void> {
    report('running');
    while (Atomics.load(words, GLOBAL.stop) === 0) yield committer.tick();
    committer.finish();
  }
  return { bell: new Doorbell(words, GLOBAL.bell), steps: steps() };
}
