/** Tests heartbeats, and the detection of latches that are held for a long time or were never released. */
import { expect, test, vi } from 'vitest';
import { DOORBELL_WORDS, Doorbell } from '../../../../native-free-shm/sync/doorbell.ts';
import { HEARTBEAT_WORDS, Heartbeats } from '../../../../native-free-shm/sync/heartbeats.ts';
import { LATCH_WORDS, Latch } from '../../../../native-free-shm/sync/latch.ts';
import { heldByMe, LatchWatch } from '../../../../native-free-shm/sync/latch-watch.ts';
import { systemScheduler } from '../../../../native-free-shm/sync/scheduler.ts';
import { SpinLimits } from '../../../../native-free-shm/sync/spin-limits.ts';
import { StallWatch } from '../../../../native-free-shm/sync/stall-watch.ts';

const words = (n: number): Int32Array => new Int32Array(new SharedArrayBuffer(n * 4));

const HOLDER = 4;
const WATCHER = 1;

function setUp() {
  const heartbeats = new Heartbeats(words(64 * HEARTBEAT_WORDS));
  const bells = words(64 * DOORBELL_WORDS);
  const doorbells = Array.from({ length: 64 }, (_, t) => new Doorbell(bells, t * DOORBELL_WORDS));
  const latchWords = words(2 * LATCH_WORDS);
  // With a unit of one second, a thread stops spinning only because of the heartbeats.
  const spinLimits = new SpinLimits(systemScheduler, Int32Array.of(1e9));
  const of = (me: number) =>
    [0, 1].map((l) => new Latch(latchWords, l * LATCH_WORDS, me, doorbells, spinLimits, heartbeats));
  return { heartbeats, held: of(HOLDER), watched: of(WATCHER), watch: new LatchWatch(of(WATCHER), heartbeats, 1000) };
}

test('heartbeats are counted, and their ages are correct even when the 31-bit clock wraps', () => {
  const { heartbeats } = setUp();
  expect(heartbeats.ageMs(HOLDER, 1e12)).toBe(0);
  for (const startMs of [1, 1_700_000_000_000, 0x80000000 * 800 - 50, 0x80000000 * 800, 1234567.75]) {
    const before = heartbeats.beats(HOLDER);
    heartbeats.beat(HOLDER, startMs);
    expect(heartbeats.beats(HOLDER)).toBe(before + 1);
    // An age may be off by 1 ms, because the lowest bit of the timestamp marks that the thread has sent a heartbeat.
    for (const age of [0, 1, 2, 10, 100, 100_000]) {
      expect(Math.abs(heartbeats.ageMs(HOLDER, startMs + age) - age)).toBeLessThanOrEqual(1);
    }
    expect(heartbeats.ageMs(HOLDER, startMs - 100)).toBe(0);
  }
});

test('a thread stops spinning for a latch whose holder has no recent heartbeat', () => {
  const { heartbeats, held, watched } = setUp();
  expect(held[0].tryAcquire()).toBe(true);
  heartbeats.beat(HOLDER, 1_000_000);
  heartbeats.beat(WATCHER, 1_000_001);
  expect(heartbeats.fresh(HOLDER, WATCHER)).toBe(true);
  heartbeats.beat(WATCHER, 1_000_100);
  expect(heartbeats.fresh(HOLDER, WATCHER)).toBe(false);
  expect(heartbeats.fresh(WATCHER, HOLDER)).toBe(true);
  expect(heartbeats.fresh(9, WATCHER), 'a thread without beats').toBe(true);
  const fresh = vi.spyOn(heartbeats, 'fresh');
  expect(watched[0].acquireSpin()).toBe(false);
  // The thread gives up at its first look at the holder's heartbeat.
  expect(fresh).toHaveBeenCalledTimes(1);
});

test('a thread that holds a latch for long without an event loop iteration is reported, less and less often', () => {
  const { heartbeats, held, watch } = setUp();
  let nowMs = 5000;
  const look = () => watch.check((nowMs += 100));
  const reportsIn = (looks: number) => Array.from({ length: looks }, look).filter((hold) => hold !== null);
  heartbeats.beat(HOLDER, nowMs);
  expect(held[1].tryAcquire()).toBe(true);
  expect(reportsIn(10)).toEqual([]);
  expect(look()).toEqual({ thread: HOLDER, latches: [1], ms: 1000 });
  expect(reportsIn(29)).toEqual([]);
  expect(look()).toEqual({ thread: HOLDER, latches: [1], ms: 4000 });
  expect(reportsIn(1000)).toHaveLength(2);
  // A new batch began, so the thread may have released the latch meanwhile.
  heartbeats.beat(HOLDER, nowMs);
  expect(reportsIn(10)).toEqual([]);
  held[1].release();
  expect(reportsIn(30)).toEqual([]);
});

test('time during which the process was stopped does not count as latch hold time', () => {
  const { held, watch } = setUp();
  expect(held[0].tryAcquire()).toBe(true);
  expect(watch.check(1000)).toBeNull();
  expect(watch.check(3_600_000)).toBeNull();
  expect(watch.check(3_600_100)).toBeNull();
  // a clock that jumps back adds nothing
  expect(watch.check(10)).toBeNull();
  expect(watch.check(510)?.ms).toBe(1100);
});

test('heldByMe returns only a latch that the calling thread holds', () => {
  const { held, watched } = setUp();
  expect(heldByMe(held)).toBe(-1);
  expect(held[1].tryAcquire()).toBe(true);
  expect(heldByMe(held)).toBe(1);
  expect(heldByMe(watched)).toBe(-1);
});

test('a heartbeat clears the current task', () => {
  const { heartbeats } = setUp();
  const task = heartbeats.taskWord(HOLDER);
  task[0] = 7;
  expect(heartbeats.taskWord(HOLDER)[0]).toBe(7);
  heartbeats.beat(HOLDER, 1000);
  expect(task[0]).toBe(0);
});

test('a thread without heartbeats counts as stalled until its next heartbeat', () => {
  const { heartbeats, watched } = setUp();
  const watch = new StallWatch(watched, heartbeats, (thread) => thread === HOLDER);
  for (let ms = 0; ms < 5000; ms += 500) watch.check(ms);
  expect(watch.stalledFor(5000)).toBe(0);
  watch.check(5000);
  expect(watch.stalledFor(5000)).toBe(HOLDER);
  heartbeats.beat(HOLDER, 5001);
  expect(watch.stalledFor(5000)).toBe(0);
});

test('neither a slow thread nor a stopped process counts as a stall', () => {
  const { heartbeats, held, watched } = setUp();
  const watch = new StallWatch(watched, heartbeats, (thread) => thread === HOLDER);
  held[0].tryAcquire();
  for (let ms = 0; ms <= 40_000; ms += 500) {
    if (ms % 4000 === 0) heartbeats.beat(HOLDER, ms);
    watch.check(ms);
    expect(watch.stalledFor(5000)).toBe(0);
  }
  watch.check(3_600_000);
  expect(watch.stalledFor(5000)).toBe(0);
});

test('a thread that needs no heartbeat counts as stalled only while it holds a latch', () => {
  const { heartbeats, held, watched } = setUp();
  const watch = new StallWatch(watched, heartbeats, () => false);
  for (let ms = 0; ms < 10_000; ms += 500) watch.check(ms);
  held[0].tryAcquire();
  expect(watch.stalledFor(5000)).toBe(0);
  for (let ms = 10_000; ms <= 15_000; ms += 500) watch.check(ms);
  expect(watch.stalledFor(5000)).toBe(HOLDER);
  held[0].release();
  expect(watch.stalledFor(5000)).toBe(0);
});
