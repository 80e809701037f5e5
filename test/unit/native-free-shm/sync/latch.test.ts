/** Latches and latch priority: the objects of several threads, driven from one thread and compared with a model. */
import * as fc from 'fast-check';
import { describe, expect, test, vi } from 'vitest';
import { DOORBELL_WORDS, Doorbell } from '../../../../native-free-shm/sync/doorbell.ts';
import {
  acquireAllOrBusy,
  enqueueAll,
  LATCH_WORDS,
  Latch,
  MAX_THREAD,
  releaseAll,
} from '../../../../native-free-shm/sync/latch.ts';
import { LATCH_PRIORITY_WORDS, LatchPriority } from '../../../../native-free-shm/sync/latch-priority.ts';
import { systemScheduler } from '../../../../native-free-shm/sync/scheduler.ts';
import { SpinLimits } from '../../../../native-free-shm/sync/spin-limits.ts';

const words = (n: number): Int32Array => new Int32Array(new SharedArrayBuffer(n * 4));

/** `numbers`: the thread numbers in use; latches[t][l] is thread t's object of latch l. */
class Fleet {
  readonly latchWords: Int32Array;
  readonly doorbells: Doorbell[] = [];
  readonly latches: Latch[][];
  readonly priorities: LatchPriority[];

  constructor(numbers: number[], latchCount: number) {
    this.latchWords = words(latchCount * LATCH_WORDS);
    const bells = words((MAX_THREAD + 1) * DOORBELL_WORDS);
    for (let t = 0; t <= MAX_THREAD; t++) this.doorbells.push(new Doorbell(bells, t * DOORBELL_WORDS));
    const priorityWords = words(LATCH_PRIORITY_WORDS);
    // Start the ticket counters just below the int32 maximum, so that they wrap around during the test.
    priorityWords[0] = priorityWords[1] = 0x7ffffffd;
    this.latches = numbers.map((me) =>
      Array.from(
        { length: latchCount },
        (_, l) => new Latch(this.latchWords, l * LATCH_WORDS, me, this.doorbells, new SpinLimits(systemScheduler)),
      ),
    );
    this.priorities = numbers.map((me) => new LatchPriority(priorityWords, 0, me, this.doorbells));
  }
}

describe('one latch', () => {
  test('has one holder, which alone can release it', () => {
    const fleet = new Fleet([1, 63], 1);
    const [a] = fleet.latches[0];
    const [b] = fleet.latches[1];
    expect(a.tryAcquire()).toBe(true);
    expect([a.held(), b.held(), b.holder()]).toEqual([true, false, 1]);
    expect(b.tryAcquire()).toBe(false);
    expect(b.acquireSpin()).toBe(false);
    expect(b.collisions).toBe(2);
    expect(() => b.release()).toThrow(/held by 1/);
  });

  test('the wait count is shared by all threads', () => {
    const fleet = new Fleet([1, 2], 2);
    for (const [[first], times] of [
      [fleet.latches[0], 2],
      [fleet.latches[1], 3],
    ] as const)
      for (let i = 0; i < times; i++) first.countWait();
    expect(fleet.latches[0].map((latch) => latch.waits())).toEqual([5, 0]);
    expect(fleet.latches[0][0].tryAcquire()).toBe(true);
  });

  test('a thread that takes a latch twice gets an error', () => {
    const [a] = new Fleet([5], 1).latches[0];
    expect(a.tryAcquire()).toBe(true);
    expect(() => a.acquireSpin()).toThrow(/already holds/);
    expect(() => a.enqueue()).toThrow(/already holds/);
    expect(() => new Fleet([5], 1).latches[0][0].release()).toThrow(/held by 0/);
  });

  test('release wakes all enqueued threads, in both words of the waiting set', () => {
    const numbers = [1, 2, 31, 32, 33, 63];
    const fleet = new Fleet(numbers, 1);
    expect(fleet.latches[0][0].tryAcquire()).toBe(true);
    for (let t = 1; t < numbers.length; t++) expect(fleet.latches[t][0].enqueue()).toBe(false);
    for (const n of numbers) expect(fleet.doorbells[n].waitSync(0)).toBe(false);
    fleet.latches[0][0].release();
    for (const n of numbers) expect(fleet.doorbells[n].waitSync(0)).toBe(n !== 1);
    expect(fleet.latches[1][0].enqueue()).toBe(true);
  });
});

describe('readers in shared mode', () => {
  const numbers = [1, 2, 34, 32];

  test('hold the latch together, and exclude a writer until the last one releases it', () => {
    const fleet = new Fleet(numbers, 1);
    const [holder, ...sharers] = fleet.latches.map(([latch]) => latch);
    for (const sharer of sharers) expect([sharer.tryShare(), sharer.held()]).toEqual([true, true]);
    for (const sharer of sharers) {
      expect(numbers.slice(numbers.indexOf(sharer.me))).toContain(holder.holder());
      expect([holder.tryAcquire(false), holder.enqueue(false), holder.held()]).toEqual([false, false, false]);
      expect(fleet.doorbells[holder.me].waitSync(0)).toBe(false);
      sharer.release();
      expect(fleet.doorbells[holder.me].waitSync(0)).toBe(true);
    }
    expect([holder.holder(), holder.enqueue()]).toEqual([0, true]);
  });

  test('cannot acquire a latch that a writer holds or wants, and see it as contended', () => {
    const [holder, early, late] = new Fleet(numbers, 1).latches.map(([latch]) => latch);
    expect([holder.tryAcquire(), early.shareSpin(), early.held()]).toEqual([true, false, false]);
    holder.release();
    expect([early.tryShare(), early.isContended()]).toEqual([true, false]);
    holder.want();
    expect([early.isContended(), late.shareSpin()]).toEqual([true, false]);
    early.release();
    expect(holder.tryAcquire()).toBe(true);
  });

  test('leave the latch free for other readers when a reader gives up its priority', () => {
    const [first, second, writer] = new Fleet(numbers, 1).latches.map(([latch]) => latch);
    first.want();
    expect([second.tryShare(), first.tryShare()]).toEqual([false, true]);
    first.unwant();
    expect(second.tryShare()).toBe(true);
    first.release();
    second.release();
    expect(writer.tryAcquire()).toBe(true);
  });

  test('acquire the latch exclusively after a writer without priority has failed, until such a writer succeeds', () => {
    const [upkeep, slow, next] = new Fleet(numbers, 1).latches.map(([latch]) => latch);
    expect([slow.tryShare(), upkeep.tryAcquire(), next.tryShare()]).toEqual([true, false, false]);
    slow.release();
    expect([next.tryShare(), slow.tryShare()]).toEqual([true, false]);
    next.release();
    expect([upkeep.isClosed, upkeep.tryAcquire(), upkeep.isClosed]).toEqual([true, true, false]);
    upkeep.release();
    expect([slow.tryShare(), next.tryShare()]).toEqual([true, true]);
  });

  test('fail if a writer acquires the latch in the middle of tryShare, whichever other reader races with them', () => {
    const load = Atomics.load.bind(Atomics) as (array: Int32Array, index: number) => number;
    for (let other = 3; other <= MAX_THREAD; other++) {
      const fleet = new Fleet([1, 2, other], 1);
      const [holder, sharer] = fleet.latches.map(([latch]) => latch);
      const spy = vi.spyOn(Atomics, 'load').mockImplementationOnce(((array: Int32Array, index: number) => {
        const word = load(array, index);
        // The other thread has also seen the latch as free. It sets its sharer bit after the exclusive holder has
        // acquired the latch.
        expect(holder.tryAcquire()).toBe(true);
        fleet.latchWords[6 + (other >>> 5)] |= 1 << (other & 31);
        return word;
      }) as typeof Atomics.load);
      const shares = sharer.tryShare();
      spy.mockRestore();
      expect([holder.held(), shares]).toEqual([true, false]);
    }
  });

  test('time spent spinning for readers or a writer is counted, and none for a free latch', () => {
    const [writer, reader] = new Fleet(numbers, 1).latches.map(([latch]) => latch);
    expect([writer.acquireSpin(), writer.spunMs]).toEqual([true, 0]);
    expect(reader.shareSpin()).toBe(false);
    expect(reader.spunMs).toBeGreaterThan(0);
    writer.release();
    expect([reader.tryShare(), writer.tryAcquire()]).toEqual([true, false]);
    expect(writer.spunMs).toBeGreaterThan(0.99 * new SpinLimits(systemScheduler).holderMs);
  });

  test('exclude a writer again after an earlier writer has acquired and released the latch', () => {
    const [holder, sharer] = new Fleet(numbers, 1).latches.map(([latch]) => latch);
    for (let round = 0; round < 2; round++) {
      expect([sharer.tryShare(), sharer.tryShare(), sharer.tryAcquire()]).toEqual([true, false, false]);
      expect(holder.tryAcquire()).toBe(false);
      sharer.release();
      expect(holder.tryAcquire()).toBe(true);
      holder.release();
    }
  });
});

interface Step {
  do: 'try' | 'enqueue' | 'release' | 'bell' | 'request' | 'want' | 'end';
  t: number;
  l: number;
}

/** The model of threads, latches and priority, checked after every step. */
class Model {
  readonly numbers = [3, 31, 32, 60];
  readonly latchCount = 3;
  readonly fleet = new Fleet(this.numbers, this.latchCount);
  /** Position of the holder in `numbers`, -1 = free. */
  readonly holder = [-1, -1, -1];
  readonly wantedBy = [-1, -1, -1];
  /** debts[t][l] is true if enqueue returned false and the thread has not been woken since. */
  readonly debts = this.numbers.map(() => [false, false, false]);
  readonly priorityDebts = this.numbers.map(() => false);
  readonly line: number[] = [];

  mayTake(t: number, l: number): boolean {
    return this.holder[l] === -1 && (this.wantedBy[l] === -1 || this.wantedBy[l] === t);
  }

  hasRung(t: number): boolean {
    // waitSync(0) consumes the wake-up, as the owner would.
    if (!this.fleet.doorbells[this.numbers[t]].waitSync(0)) return false;
    this.debts[t].fill(false);
    this.priorityDebts[t] = false;
    return true;
  }

  run(step: Step): void {
    const { t, l } = step;
    const latch = this.fleet.latches[t][l];
    const latchPriority = this.fleet.priorities[t];
    if (step.do === 'try') {
      const may = this.mayTake(t, l);
      expect(latch.tryAcquire()).toBe(may);
      if (may) this.holder[l] = t;
    } else if (step.do === 'enqueue' && this.holder[l] !== t) {
      const may = this.mayTake(t, l);
      expect(latch.enqueue()).toBe(may);
      if (may) this.holder[l] = t;
      else this.debts[t][l] = true;
    } else if (step.do === 'release' && this.holder[l] === t) {
      latch.release();
      this.holder[l] = -1;
    } else if (step.do === 'bell') this.hasRung(t);
    else if (step.do === 'request') {
      if (!this.line.includes(t)) this.line.push(t);
      const first = this.line[0] === t;
      expect(latchPriority.request()).toBe(first);
      this.priorityDebts[t] = !first;
    } else if (step.do === 'want' && this.line[0] === t) {
      latchPriority.want(this.fleet.latches[t].slice(l), this.latchCount - l);
      for (let i = l; i < this.latchCount; i++) this.wantedBy[i] = t;
    } else if (step.do === 'end' && this.line[0] === t) {
      latchPriority.end();
      this.line.shift();
      this.wantedBy.fill(-1);
    }
    this.check();
  }

  /** Checks that every thread that could continue has been woken. */
  check(): void {
    for (let t = 0; t < this.numbers.length; t++) {
      const owed =
        this.debts[t].some((debt, l) => debt && this.mayTake(t, l)) || (this.priorityDebts[t] && this.line[0] === t);
      if (owed) expect(this.hasRung(t), `thread ${this.numbers[t]} could go on and was not rung`).toBe(true);
    }
    for (let l = 0; l < this.latchCount; l++) {
      const holder = this.holder[l];
      expect(this.fleet.latches[0][l].holder()).toBe(holder === -1 ? 0 : this.numbers[holder]);
    }
  }
}

describe('latches and latch priority against a model', () => {
  test('one holder at a time, priority is respected, and every waiting thread is woken when it can continue', async () => {
    const step = fc.record({
      do: fc.constantFrom('try', 'enqueue', 'release', 'release', 'bell', 'request', 'want', 'end'),
      t: fc.nat(3),
      l: fc.nat(2),
    }) as fc.Arbitrary<Step>;
    await fc.assert(
      fc.property(fc.array(step, { maxLength: 80 }), (steps) => {
        const model = new Model();
        for (const each of steps) model.run(each);
        // All threads release their latches, so every waiting thread must be woken.
        for (let t = 0; t < 4; t++) for (let l = 0; l < 3; l++) model.run({ do: 'release', t, l });
        while (model.line.length > 0) {
          const [t] = model.line;
          model.run({ do: 'request', t, l: 0 });
          model.run({ do: 'end', t, l: 0 });
        }
        expect(model.debts.flat()).not.toContain(true);
      }),
      { numRuns: 1500 },
    );
  });
});

describe('several latches', () => {
  test('all or none are taken, and the busy one is returned', () => {
    const fleet = new Fleet([1, 2], 4);
    const [mine, others] = fleet.latches;
    expect(others[2].tryAcquire()).toBe(true);
    expect(acquireAllOrBusy(mine, 4, false)).toBe(2);
    expect(acquireAllOrBusy(mine, 3, false)).toBe(2);
    expect(mine.map((latch) => latch.holder())).toEqual([0, 0, 2, 0]);
    expect(acquireAllOrBusy(mine, 2, false)).toBe(-1);
    releaseAll(mine, 2);
    others[2].release();
    expect(acquireAllOrBusy(mine, 4, false)).toBe(-1);
    releaseAll(mine, 4);
    expect(mine.map((latch) => latch.holder())).toEqual([0, 0, 0, 0]);
    expect(acquireAllOrBusy(mine, 0, false)).toBe(-1);
  });

  test('enqueueAll holds no latch while it waits, and is woken when the busy one is released', () => {
    const fleet = new Fleet([1, 2], 4);
    const [mine, others] = fleet.latches;
    expect(others[1].tryAcquire()).toBe(true);
    expect(enqueueAll(mine, 4, fleet.doorbells[1])).toBe(false);
    expect(mine.map((latch) => latch.holder())).toEqual([0, 2, 0, 0]);
    expect(fleet.doorbells[1].waitSync(0)).toBe(false);
    others[1].release();
    expect(fleet.doorbells[1].waitSync(0)).toBe(true);
    expect(enqueueAll(mine, 4, fleet.doorbells[1])).toBe(true);
  });

  test('enqueueAll wakes its own thread if a latch is free after every failure but busy at every attempt', () => {
    class Fickle extends Latch {
      override tryAcquire(): boolean {
        return false;
      }
    }
    const fleet = new Fleet([1], 1);
    const fickle = new Fickle(fleet.latchWords, 0, 1, fleet.doorbells, new SpinLimits(systemScheduler));
    expect(enqueueAll([fickle], 1, fleet.doorbells[1])).toBe(false);
    expect(fickle.holder()).toBe(0);
    expect(fleet.doorbells[1].waitSync(0)).toBe(true);
  });
});

describe('latch priority', () => {
  test('other threads yield the latch to the thread with priority, and are woken when it releases it', () => {
    const fleet = new Fleet([1, 2, 3], 2);
    const [a, b, c] = fleet.latches;
    const [latchPriority] = fleet.priorities;
    expect(b[1].tryAcquire()).toBe(true);
    expect(latchPriority.request()).toBe(true);
    latchPriority.want(a, 2);
    latchPriority.want(a, 2);
    expect(c[0].wantedByOther()).toBe(true);
    expect(a[0].wantedByOther()).toBe(false);
    expect(c[0].tryAcquire()).toBe(false);
    expect(c[0].acquireSpin()).toBe(false);
    expect(c[0].enqueue()).toBe(false);
    expect(enqueueAll(a, 2, fleet.doorbells[1])).toBe(false);
    b[1].release();
    expect(fleet.doorbells[1].waitSync(0)).toBe(true);
    expect(enqueueAll(a, 2, fleet.doorbells[1])).toBe(true);
    latchPriority.end();
    expect(fleet.doorbells[3].waitSync(0)).toBe(false);
    releaseAll(a, 2);
    expect(fleet.doorbells[3].waitSync(0)).toBe(true);
    expect(c[0].tryAcquire()).toBe(true);
  });

  test('a thread that gives up its priority wakes the others', () => {
    const fleet = new Fleet([1, 2], 1);
    expect(fleet.priorities[0].request()).toBe(true);
    fleet.priorities[0].want(fleet.latches[0], 1);
    expect(fleet.latches[1][0].enqueue()).toBe(false);
    fleet.priorities[0].end();
    expect(fleet.doorbells[2].waitSync(0)).toBe(true);
    expect(fleet.latches[1][0].tryAcquire()).toBe(true);
  });

  test('is given in the order of the requests', () => {
    const numbers = Array.from({ length: MAX_THREAD }, (_, i) => i + 1);
    const fleet = new Fleet(numbers, 1);
    for (const latchPriority of fleet.priorities) latchPriority.request();
    for (let round = 0; round < 3; round++) {
      for (const [i, latchPriority] of fleet.priorities.entries()) {
        for (const other of fleet.priorities) expect(other.mine()).toBe(other === latchPriority);
        expect(fleet.priorities[(i + 1) % MAX_THREAD].requested()).toBe(true);
        latchPriority.end();
        expect(latchPriority.requested()).toBe(false);
        expect(fleet.doorbells[numbers[(i + 1) % MAX_THREAD]].waitSync(0)).toBe(true);
        expect(latchPriority.request()).toBe(false);
      }
    }
  });

  test('end and want throw in a thread without priority', () => {
    const fleet = new Fleet([1, 2], 1);
    expect(() => fleet.priorities[0].end()).toThrow(/does not have/);
    expect(() => fleet.priorities[0].want(fleet.latches[0], 1)).toThrow(/without priority/);
    fleet.priorities[0].request();
    fleet.priorities[1].request();
    expect(() => fleet.priorities[1].end()).toThrow(/does not have/);
  });
});
