/**
 * Explores every interleaving of three threads that run the source code of Latch, LatchQueue, LatchPriority, Doorbell
 * and ReaderFlags. Each deadline may pass at any check, or never. The properties are:
 *
 *   mutual exclusion     a writer is alone under its latch (latch-observer.ts, like the next four)
 *   serializability      all latches agree on one order of the operations, so no thread sees a part of one
 *   FIFO order           that order is the order in which the tickets were taken, and the order of each thread
 *   stream order         a change is appended before the changes that follow it, and before anybody else sees it
 *   priority             no operation that begins after a latch is wanted uses it before the thread with priority
 *   bounded overtaking   a closed queue issues no ticket, and stays closed until it is empty
 *   no lost wake-up      the unfinished threads never all sleep, on the futex or on their doorbells (state-space.ts)
 *   no starvation        every fair schedule ends, even if no deadline passes; so there is no deadlock (fair-cycles.ts)
 *   no residue           at the end the latches are free and the lock is released
 *
 * The model does not cover weak memory ordering, heartbeats, or thread numbers above 31.
 */
import { join } from 'node:path';
import { Observer } from './latch-observer.ts';
import type { LatchThread, Operation, SharedWords } from './latch-programs.ts';
import type { Memory } from './memories.ts';
import { Replay } from './replay.ts';
import { explore } from './state-space.ts';
import { type Edit, loadTraced } from './traced-modules.ts';

const LATCH = 'native-free-shm/sync/latch.ts';
const QUEUE = 'native-free-shm/sync/latch-queue.ts';
const FLAGS = 'native-free-shm/sync/reader-flags.ts';

/** These make the state space small: loops do not count their iterations, and counters wrap after a few values. */
const SMALL_COUNTERS: readonly Edit[] = [
  { file: LATCH, text: 'SPINS_PER_STEP = 16', replacement: 'SPINS_PER_STEP = 1' },
  { file: LATCH, text: 'TICKET_MASK = 0x3f', replacement: 'TICKET_MASK = 3' },
  { file: LATCH, text: 'this.shares & 0xfffffff', replacement: '0' },
  { file: LATCH, text: 'ENQUEUE_ATTEMPTS = 8', replacement: 'ENQUEUE_ATTEMPTS = 1' },
  { file: QUEUE, text: '(lock + 1) | 0', replacement: '(lock + 1) & 3' },
  { file: FLAGS, text: 'SPINS = 100', replacement: 'SPINS = 0' },
];

/** The layouts of latch.ts and latch-queue.ts. */
const CLOSING_BITS = 0x33f;
const TICKETS = 0x3f << 16;
const HAS_READERS = 5;
/** The latch word, `wanted`, and the flag and ticket of each thread. */
const WORDS_OF_A_FREE_LATCH = [0, 3, 16, 17, 32, 33, 48, 49];
const LOCK = 'queue[0]';
const SLEEPERS = 'queue[16]';

/** The operations of a thread, such as 'sorted 0 1' or 'sharer 0, sharer 1'. The prefix 'forever ' repeats them. */
type Program = string;
export type Scenario = readonly [Program, Program, Program];

const FOREVER = 'forever ';

function operationsOf(program: Program): Operation[] {
  const operations = program.replace(FOREVER, '').split(', ');
  const words = operations.filter((one) => one !== '').map((one) => one.split(' '));
  return words.map(([kind, ...ids]) => [kind as Operation[0], ...ids.map(Number)]);
}

function checkWrite(address: string, old: number, value: number): void {
  if (!/^latch \d\[0\]$/.test(address) || (old & CLOSING_BITS) === 0) return;
  if ((value & TICKETS) > (old & TICKETS)) throw new Error('a closed queue issues a ticket');
  if ((value & TICKETS) !== 0 && (value & CLOSING_BITS) === 0) throw new Error('a queue opens before it is empty');
}

function checkEnd(memory: Memory, latches: readonly string[]): void {
  const words = [SLEEPERS, ...latches.flatMap((latch) => WORDS_OF_A_FREE_LATCH.map((word) => `${latch}[${word}]`))];
  const left = words.filter((address) => memory.get(address) !== 0);
  if (memory.get(LOCK) % 2 !== 0) left.push(LOCK);
  if (left.length > 0) throw new Error(`words are not reset: ${left}`);
}

/** Returns the number of states of a scenario. Throws if it violates a property, with the schedule that does. */
export function exploreLatches(scenario: Scenario, faults: readonly Edit[] = []): number {
  const replay = new Replay();
  const entry = join(import.meta.dirname, 'latch-programs.ts');
  const code = loadTraced<{ LatchThread: typeof LatchThread }>(entry, [...faults, ...SMALL_COUNTERS], replay);
  const all = scenario.flatMap(operationsOf);
  const latchCount = 1 + Math.max(...all.flatMap(([, ...ids]) => ids));
  const latches = Array.from({ length: latchCount }, (_, id) => `latch ${id}`);
  const shared: SharedWords = {
    latches: latches.map((name) => replay.words(name)),
    queue: replay.words('queue'),
    doorbells: replay.words('doorbells'),
    priority: replay.words('priority'),
    readers: replay.words('readers'),
  };
  const finite = [0, 1, 2].filter((thread) => !scenario[thread].startsWith(FOREVER));
  const threads = scenario.map((program, thread) => {
    const operations = operationsOf(program);
    const ends = finite.includes(thread);
    return replay.automaton(() => {
      const one = new code.LatchThread(shared, thread + 1, new Observer(replay, thread, ends));
      return { objects: one.objects, main: () => one.run(operations, !ends) };
    });
  });
  const readerWords = ['readers[0]', ...latches.map((latch) => `${latch}[${HAS_READERS}]`)];
  const hasReader = all.some(([kind]) => kind === 'attached');
  const initial = Object.fromEntries(hasReader ? readerWords.map((address) => [address, 1]) : []);
  return explore({ threads, finite, initial, checkWrite, checkEnd: (memory) => checkEnd(memory, latches) });
}
