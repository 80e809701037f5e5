/**
 * Stands in for the system that the servers ask for memory, and judges their exits for lack of it
 * (rule "refuse or exit"). The events that refuse memory are in events.ts.
 */
import { systemMemory } from '../../../native-free-shm/available-memory.ts';
import { OUT_OF_MEMORY } from '../../../src/env/thrown.ts';
import { ReplyWriter } from '../../../src/resp/reply-writer.ts';
import { JournalControl } from '../../../src/storage/journal/journal-control.ts';
import type { History } from './history.ts';
import type { Run } from './run.ts';
import type { Life } from './server.ts';

/** In the product, short writes end a batch long before its reply buffer is large enough to be checked. */
const MIN_LONG_WRITE_BYTES = 500;
/** The end of the line for an allocation that the server has declared, or for a thread that has no clients. */
const DECLARED = / (for [^,]+|in the Raft thread$)/;
const CANNOT_LOAD = /^The data cannot be loaded: .*(out of memory|Not enough memory|allocation failed|OOM)/;

/** The duration of a nap on the acceptor of a process that was refused memory. */
const NAP_MS = 25;

let isSparing = false;

/** Runs `allocate`, and refuses none of its buffers. */
export function sparing<T>(allocate: () => T): T {
  const wasSparing = isSparing;
  isSparing = true;
  try {
    return allocate();
  } finally {
    isSparing = wasSparing;
  }
}

/** Lets each process of `run` decide which allocations it gets, until the returned function is called. */
export function simulateSystemMemory({ probe, history, scheduler }: Run): () => void {
  const real = { ...systemMemory };
  systemMemory.grow = (...call) => probe.currentLife()?.isOutOfMemory !== true && real.grow(...call);
  systemMemory.hasBuffers = (bytes, isAhead) => {
    const life = probe.currentLife();
    if (isSparing || !life?.refusesBuffer?.(bytes, isAhead)) return true;
    life.lastRefusal = new Error(`${bytes} bytes`);
    history.note(life.server.name, `is refused ${bytes} bytes`, 'data');
    return false;
  };
  // If a worker has died inside an epoch, the exit waits a second for it. Other naps take no virtual time.
  const { nap } = JournalControl.prototype;
  JournalControl.prototype.nap = function (this: JournalControl) {
    if (scheduler.current?.name === 'main' && probe.currentLife()?.hadMemoryError) {
      history.delays.push([scheduler.current.taskBeganMs, scheduler.nowMs + NAP_MS]);
      scheduler.nowMs += NAP_MS;
    }
    nap.call(this);
  };
  return () => {
    Object.assign(systemMemory, real);
    JournalControl.prototype.nap = nap;
  };
}

/**
 * Returns true if a process has exited because memory was refused. Fails the run if it has not declared that it needs
 * that memory, because the allocation was then for a request, a reply or data.
 */
export function isMemoryExit(life: Life, cause: string, history: History): boolean {
  if (!life.hadMemoryError) return false;
  const isLoad = CANNOT_LOAD.test(cause);
  if (!isLoad && !cause.startsWith(OUT_OF_MEMORY)) return false;
  const purpose = isLoad ? 'for its load' : DECLARED.exec(cause)?.[1].replace(/ \d+$/, '');
  if (purpose === undefined || cause.includes('\n')) {
    const text = `${life.server.name} has exited instead of replying with an error: ${cause}`;
    history.fail('allocation', `${text}\nThe last refused buffer: ${life.lastRefusal?.stack}`);
  } else {
    history.reach('a server exits for lack of memory');
    history.reach(`a server exits without memory ${purpose}`);
  }
  return true;
}

const writer = ReplyWriter.prototype as unknown as { grow(bytes: number, ...rest: unknown[]): boolean };
const { grow } = writer;
writer.grow = function (bytes, ...rest) {
  const run = (): boolean => grow.call(this, bytes, ...rest);
  return bytes < MIN_LONG_WRITE_BYTES ? sparing(run) : run();
};
