/**
 * The safety properties of the latch model. The observer records the use of the latches in words of the model's memory
 * that the latches do not know, and throws when a property is violated.
 */
import type { Memory } from './memories.ts';
import type { Replay } from './replay.ts';

/** `deferring` is the use of a ticket by an operation with a last stage. */
type Mode = 'ticket' | 'deferring' | 'exclusive' | 'shared' | 'flag';

const THREADS = [0, 1, 2];
const OPERATIONS_PER_THREAD = 2;
const OPERATIONS = [0, 1, 2, 3, 4, 5];
/** The set of latches for which a thread has priority. */
const WANTED = 'wanted';

const setOf = (ids: readonly number[]): number => ids.reduce((set, id) => set | (1 << id), 0);
const add = (memory: Memory, address: string, bits: number): 0 => memory.set(address, memory.get(address) | bits);

/** Adds edges to the precedence graph, which stays transitively closed. A serializable history has no cycle. */
function orderAfter(memory: Memory, operation: number, earlier: number): void {
  let all = earlier;
  for (const other of OPERATIONS) if ((earlier >> other) & 1) all |= memory.get(`before ${other}`);
  if ((all >> operation) & 1) throw new Error('not serializable in the order of the tickets and of each thread');
  for (const other of OPERATIONS)
    if (other === operation || (memory.get(`before ${other}`) >> operation) & 1) add(memory, `before ${other}`, all);
}

/** Observes one thread. */
export class Observer {
  private readonly replay: Replay;
  private readonly thread: number;
  /** False for a thread that repeats its operations forever, which are then not part of the precedence graph. */
  private readonly isRecorded: boolean;
  private operation = 0;
  private wantedAtBegin = 0;

  constructor(replay: Replay, thread: number, isRecorded: boolean) {
    this.replay = replay;
    this.thread = thread;
    this.isRecorded = isRecorded;
  }

  /** Begins the thread's operation with this index. It is ordered after the thread's previous operation. */
  begin(index: number): void {
    if (index >= OPERATIONS_PER_THREAD) throw new RangeError('too many operations');
    const operation = (this.operation = this.thread * OPERATIONS_PER_THREAD + index);
    const apply = (memory: Memory): number => {
      if (index > 0 && this.isRecorded) orderAfter(memory, operation, 1 << (operation - 1));
      return memory.get(WANTED);
    };
    this.wantedAtBegin = this.replay.perform({ name: 'begin', address: WANTED, apply });
  }

  setWanted(ids: readonly number[]): void {
    this.replay.perform({ name: `want ${ids}`, address: WANTED, apply: (memory) => memory.set(WANTED, setOf(ids)) });
  }

  /** The `admit` of LatchQueue.take. Admitted operations must take effect in the order of their admission. */
  admit(ids: readonly number[], admits: boolean): boolean {
    this.record('admit', (memory) => {
      for (const id of ids)
        if (memory.get(`without ticket ${id}`) !== 0)
          throw new Error('admitted while a thread without a ticket uses a latch');
      if (!admits || !this.isRecorded) return;
      orderAfter(memory, this.operation, memory.get('admitted'));
      add(memory, 'admitted', 1 << this.operation);
    });
    return admits;
  }

  /** Uses the memory of some latches. The other threads can run between the beginning and the end of the use. */
  use(ids: readonly number[], mode: Mode): void {
    this.record(`use ${ids}`, (memory) => {
      const overtaken = setOf(ids) & this.wantedAtBegin & memory.get(WANTED);
      if (overtaken !== 0 && mode !== 'flag') throw new Error('a later operation overtakes the thread with priority');
      for (const id of ids) this.enter(memory, id, mode);
    });
    const apply = (memory: Memory): number => {
      for (const id of ids)
        for (const set of [`users ${id}`, `writers ${id}`, `without ticket ${id}`])
          memory.set(set, memory.get(set) & ~(1 << this.thread));
      return 0;
    };
    this.replay.perform({ name: `end the use of ${ids}`, isVisible: true, apply });
  }

  /** The last stage: appends the output that the operation has deferred under these latches. */
  append(ids: readonly number[]): void {
    const self = 1 << this.thread;
    const apply = (memory: Memory): number => {
      if (memory.get(`appends after ${this.thread}`) !== 0) throw new Error('the stream is out of order');
      const sets = [...ids.map((id) => `deferred ${id}`), ...THREADS.map((thread) => `appends after ${thread}`)];
      for (const set of sets) memory.set(set, memory.get(set) & ~self);
      return 0;
    };
    this.replay.perform({ name: 'append', isVisible: true, apply });
  }

  private enter(memory: Memory, id: number, mode: Mode): void {
    const hasTicket = mode === 'ticket' || mode === 'deferring';
    const writes = hasTicket || mode === 'exclusive';
    if (memory.get(writes ? `users ${id}` : `writers ${id}`) !== 0) throw new Error('no mutual exclusion');
    add(memory, `users ${id}`, 1 << this.thread);
    if (writes) add(memory, `writers ${id}`, 1 << this.thread);
    if (!hasTicket) add(memory, `without ticket ${id}`, 1 << this.thread);
    if (mode === 'deferring') {
      add(memory, `appends after ${this.thread}`, memory.get(`deferred ${id}`));
      add(memory, `deferred ${id}`, 1 << this.thread);
    } else if (memory.get(`deferred ${id}`) !== 0) throw new Error('a change is visible before it is in the stream');
    if (!this.isRecorded) return;
    orderAfter(memory, this.operation, memory.get(writes ? `used ${id}` : `written ${id}`));
    add(memory, `used ${id}`, 1 << this.operation);
    if (writes) add(memory, `written ${id}`, 1 << this.operation);
  }

  /** Runs `action` together with the thread's previous step. */
  private record(name: string, action: (memory: Memory) => void): void {
    const apply = (memory: Memory): number => {
      action(memory);
      return 0;
    };
    this.replay.perform({ name, apply });
  }
}
