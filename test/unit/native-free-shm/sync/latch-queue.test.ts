/**
 * Tickets: the objects of several threads, driven from one thread. A wait for another thread therefore always times
 * out, unless the test runs that thread's step inside the wait. ticket-protocol.test.ts covers the interleavings.
 */
import { afterEach, describe, expect, test, vi } from 'vitest';
import { DOORBELL_WORDS, Doorbell } from '../../../../native-free-shm/sync/doorbell.ts';
import { isLatchFree, LATCH_WORDS, Latch, MAX_THREAD } from '../../../../native-free-shm/sync/latch.ts';
import { LATCH_QUEUE_WORDS, LatchQueue, NO_LATCH } from '../../../../native-free-shm/sync/latch-queue.ts';
import { systemScheduler } from '../../../../native-free-shm/sync/scheduler.ts';
import { SpinLimits } from '../../../../native-free-shm/sync/spin-limits.ts';

const IDS = [0, 1, 2];
const words = (n: number): Int32Array => new Int32Array(new SharedArrayBuffer(n * 4));

/** Returns the threads 1..count, which share three latches. */
function threads(count: number, lock = 0) {
  const latchWords = words(IDS.length * LATCH_WORDS);
  const queueWords = words(LATCH_QUEUE_WORDS);
  queueWords[0] = lock;
  const bells = words((count + 1) * DOORBELL_WORDS);
  const doorbells = Array.from({ length: count + 1 }, (_, me) => new Doorbell(bells, me * DOORBELL_WORDS));
  return doorbells.slice(1).map((doorbell, i) => {
    const duties: string[] = [];
    const latches = IDS.map((id) => {
      const memory = { follow: () => duties.push(`follow ${id}`) };
      const awaitReaders = () => duties.push(`await readers ${id}`);
      return new Latch(
        latchWords,
        id * LATCH_WORDS,
        i + 1,
        doorbells,
        new SpinLimits(systemScheduler),
        null,
        awaitReaders,
        memory,
      );
    });
    const queue = new LatchQueue(queueWords, 0, latches, new SpinLimits(systemScheduler));
    const take = (ids: number[], admit = () => true) => queue.take(Int32Array.from(ids), ids.length, admit);
    /** Uses and releases the next latch, and returns its index. */
    const useNext = (): number => {
      const id = queue.next();
      if (id === NO_LATCH) queue.end();
      else latches[id].release();
      return id;
    };
    const free = () => IDS.filter((id) => isLatchFree(latchWords, id * LATCH_WORDS));
    return { latches, queue, doorbell, duties, take, useNext, free };
  });
}

/** Runs the step of another thread when this thread next reads the clock, which it does only while it spins. */
function whileSpinning(step: () => void, skippedReads = 0): void {
  const spy = vi.spyOn(performance, 'now').mockImplementation(() => {
    if (skippedReads-- > 0) return 1;
    spy.mockRestore();
    step();
    return performance.now();
  });
}

afterEach(() => vi.restoreAllMocks());

describe('operations with tickets', () => {
  test('overlap: the second uses a latch as soon as the first has released it', () => {
    const [a, b] = threads(2);
    expect([a.take([0, 1]), b.take([0, 1]), a.queue.awaitFirst()]).toEqual([true, true, true]);
    expect([a.useNext(), b.queue.awaitFirst(), b.useNext(), a.free()]).toEqual([0, true, 0, [0, 2]]);
    expect([a.useNext(), a.useNext(), b.useNext(), b.useNext()]).toEqual([1, NO_LATCH, 1, NO_LATCH]);
    expect(a.free()).toEqual(IDS);
  });

  test('skip a latch that an older operation still needs', () => {
    const [a, b] = threads(2);
    expect([a.take([0]), b.take([0, 1, 2])]).toEqual([true, true]);
    expect([b.useNext(), b.useNext(), a.useNext(), b.useNext()]).toEqual([1, 2, 0, 0]);
  });

  test('hold all their latches after awaitAll', () => {
    const [a, b] = threads(2);
    expect([a.take([0, 2]), b.take([2]), a.queue.awaitAll()]).toEqual([true, true, true]);
    expect(b.latches.map((latch) => latch.holder())).toEqual([1, 0, 1]);
    for (const id of [0, 2]) a.latches[id].release();
    expect(b.latches.map((latch) => latch.holder())).toEqual([0, 0, 2]);
    expect([a, b].map(({ latches }) => latches[2].held())).toEqual([false, true]);
  });

  test.each([2 ** 31, 2 ** 32])('are served in order with 63 threads, while the lock passes %i', (limit) => {
    const all = threads(MAX_THREAD, limit - 100);
    for (const thread of all) expect(thread.take([0])).toBe(true);
    for (let turn = 0; turn < 3 * MAX_THREAD; turn++) {
      const thread = all[turn % MAX_THREAD];
      expect([all[0].latches[0].holder(), thread.latches[0].ticketsAhead()]).toEqual([thread.latches[0].me, 0]);
      expect([thread.useNext(), thread.take([0]), thread.latches[0].ticketsAhead()]).toEqual([0, true, MAX_THREAD - 1]);
    }
  });

  test('wait for attached readers with the first ticket, and follow the memory at every use', () => {
    const [a, b] = threads(2);
    a.latches[0].admitReaders();
    expect([a.take([0]), b.take([0]), a.useNext(), b.useNext()]).toEqual([true, true, 0, 0]);
    expect([a.duties, b.duties]).toEqual([['await readers 0', 'follow 0'], ['follow 0']]);
  });

  test('sleep for a latch once they have used another', () => {
    const [a, b] = threads(2);
    expect([a.take([1]), b.take([0, 1]), b.useNext()]).toEqual([true, true, 0]);
    const notify = vi.spyOn(Atomics, 'notify');
    const wait = vi.spyOn(Atomics, 'wait').mockImplementation(() => {
      expect([a.useNext(), a.useNext()]).toEqual([1, NO_LATCH]);
      return 'ok';
    });
    expect([b.useNext(), b.useNext()]).toEqual([1, NO_LATCH]);
    expect([wait.mock.calls.length, notify.mock.calls.length]).toEqual([1, 1]);
    expect(b.queue.waitedMs).toBeGreaterThan(0);
  });
});

describe('an operation takes no ticket', () => {
  test.each([
    ['has a holder', (latch: Latch) => latch.tryAcquire()],
    ['has a sharer', (latch: Latch) => latch.tryShare()],
    ['is wanted', (latch: Latch) => latch.want()],
  ])('if one of its latches %s', (_, occupy) => {
    const [a, b] = threads(2);
    occupy(b.latches[1]);
    const admit = vi.fn(() => true);
    expect([a.take(IDS, admit), admit.mock.calls.length]).toEqual([false, 0]);
    expect(a.latches.filter((latch) => latch.held() || latch.isQueued)).toEqual([]);
    expect(a.take([0, 2])).toBe(true);
  });

  test('if it is not admitted, and leaves the older tickets as they were', () => {
    const [a, b] = threads(2);
    expect([a.take([1]), b.take(IDS, () => false), a.free()]).toEqual([true, false, [0, 2]]);
    expect([a.useNext(), a.free()]).toEqual([1, IDS]);
  });

  test('while another operation is being admitted', () => {
    const [a, b] = threads(2);
    expect(a.take([0], () => !b.take([1]))).toBe(true);
    expect(b.take([1])).toBe(true);
  });
});

describe('a queue that does not advance', () => {
  test.each(['awaitFirst', 'awaitAll'] as const)('makes %s give up, and stays closed until it is empty', (wait) => {
    const [a, b] = threads(2);
    expect([a.take([0, 1]), b.take([0]), b.queue[wait](), b.latches[0].held()]).toEqual([true, true, false, false]);
    expect([b.take([0]), b.take([1])]).toEqual([false, false]);
    expect([a.useNext(), b.take([1]), b.take([0])]).toEqual([0, false, true]);
  });

  test('makes awaitAll give up the tickets that were already served', () => {
    const [a, b] = threads(2);
    expect([a.take([1]), b.take(IDS), b.queue.awaitAll(), a.free()]).toEqual([true, true, false, [0, 2]]);
  });

  test('makes an operation in the middle sleep until it can cancel its ticket', () => {
    const [a, b, c] = threads(3);
    for (const thread of [a, b, c]) thread.take([0]);
    vi.spyOn(Atomics, 'wait').mockImplementation(() => {
      expect([b.latches[0].hasTicket, a.useNext()]).toEqual([true, 0]);
      return 'ok';
    });
    expect([b.queue.awaitFirst(), c.latches[0].holder(), c.useNext(), c.free()]).toEqual([false, 3, 0, IDS]);
  });
});

describe('a thread without a ticket', () => {
  test.each(['tryAcquire', 'acquireSpin', 'shareSpin'] as const)('fails in %s while a ticket is unused', (acquire) => {
    const [a, b] = threads(2);
    expect([a.take([0]), b.latches[0][acquire](), b.latches[0].held()]).toEqual([true, false, false]);
    expect([b.take([0]), a.useNext(), a.free()]).toEqual([false, 0, IDS]);
  });

  test('that follows the queue closes it, and holds the latch after the last ticket', () => {
    const [a, b, c] = threads(3);
    a.take([0]);
    whileSpinning(() => expect([a.useNext(), c.latches[0].holder(), c.take([0])]).toEqual([0, 2, false]));
    expect([b.latches[0].tryAcquire(), b.latches[0].held()]).toEqual([true, true]);
  });

  test('that follows the queue to read shares the latch afterwards', () => {
    const [a, b, c] = threads(3);
    a.take([0]);
    // The thread reads the clock three times before it enters its number.
    whileSpinning(() => a.useNext(), 3);
    expect([b.latches[0].shareSpin(), b.latches[0].isShared, c.latches[0].tryShare()]).toEqual([true, true, true]);
  });

  test('that waits for its doorbell closes the queue, and is woken by the last ticket', () => {
    const [a, b, waiter] = threads(3);
    expect([a.take([0]), b.take([0]), a.queue.next(), a.latches[0].isContended()]).toEqual([true, true, 0, false]);
    expect([waiter.latches[0].enqueue(), a.latches[0].isContended()]).toEqual([false, true]);
    a.latches[0].release();
    expect([a.take([0]), waiter.doorbell.waitSync(0)]).toEqual([false, false]);
    expect([b.useNext(), waiter.doorbell.waitSync(0), waiter.latches[0].enqueue()]).toEqual([0, true, true]);
  });
});

test('a thread that acquires a latch of which it has a ticket gets an error', () => {
  const [a] = threads(1);
  a.take([0]);
  expect(() => a.latches[0].acquireSpin()).toThrow(/already has a ticket/);
});
