/** The doorbell in one thread, step by step. */
import { setImmediate as turn } from 'node:timers/promises';
import { expect, test } from 'vitest';
import { DOORBELL_WORDS, Doorbell } from '../../../../native-free-shm/sync/doorbell.ts';
import { systemScheduler } from '../../../../native-free-shm/sync/scheduler.ts';
import { runThreads } from './thread-fleet.ts';

const AWAKE = 0;
const ASLEEP = 1;

/** A bell whose owner counts polls and returns "more" a given number of times. */
class Owner {
  readonly words = new Int32Array(new SharedArrayBuffer(2 * DOORBELL_WORDS * 4));
  readonly bell = new Doorbell(this.words, DOORBELL_WORDS);
  readonly ringer = new Doorbell(this.words, DOORBELL_WORDS);
  polls = 0;
  more = 0;
  onPoll: () => void = () => {};
  readonly poll = (): boolean => {
    this.polls++;
    this.onPoll();
    return this.more > 0 && this.more-- > 0;
  };

  get state(): number {
    return Atomics.load(this.words, DOORBELL_WORDS);
  }

  /** Runs the event loop until `done`, a limited number of iterations. */
  async until(done: () => boolean): Promise<void> {
    for (let n = 0; n < 100_000 && !done(); n++) await turn();
    expect(done()).toBe(true);
  }
}

async function sleeping(): Promise<Owner> {
  const owner = new Owner();
  owner.bell.listen(owner.poll, systemScheduler);
  await owner.until(() => owner.state === ASLEEP);
  return owner;
}

test('polls once at the start, then once per wake-up while it sleeps', async () => {
  const owner = await sleeping();
  expect(owner.polls).toBe(1);
  for (let n = 2; n < 50; n++) {
    owner.ringer.ring();
    await owner.until(() => owner.polls === n && owner.state === ASLEEP);
  }
  for (let n = 0; n < 10; n++) await turn();
  expect(owner.polls).toBe(49);
  owner.bell.close();
});

test('polls again without a wake-up while poll returns true', async () => {
  const owner = await sleeping();
  owner.more = 5;
  owner.ringer.ring();
  await owner.until(() => owner.state === ASLEEP);
  expect(owner.polls).toBe(7);
  owner.bell.close();
});

test('a wake-up during a poll causes another poll', async () => {
  const owner = await sleeping();
  owner.onPoll = () => {
    if (owner.polls < 4) owner.ringer.ring();
  };
  owner.ringer.ring();
  await owner.until(() => owner.state === ASLEEP);
  expect(owner.polls).toBe(4);
  owner.bell.close();
});

test('a late notify causes one spurious poll, and later wake-ups still work', async () => {
  const owner = await sleeping();
  Atomics.notify(owner.words, DOORBELL_WORDS);
  await owner.until(() => owner.polls === 2 && owner.state === ASLEEP);
  owner.ringer.ring();
  await owner.until(() => owner.polls === 3);
  owner.bell.close();
});

test('close works asleep or awake, and leaves no pending wait in the engine', async () => {
  const owner = await sleeping();
  owner.bell.close();
  owner.ringer.ring();
  for (let n = 0; n < 10; n++) await turn();
  expect(owner.polls).toBe(1);
  expect(Atomics.notify(owner.words, DOORBELL_WORDS)).toBe(0);

  const awake = new Owner();
  awake.bell.listen(awake.poll, systemScheduler);
  awake.bell.close();
  for (let n = 0; n < 10; n++) await turn();
  expect(awake.polls).toBe(0);

  const within = await sleeping();
  within.onPoll = () => within.bell.close();
  within.more = 5;
  within.ringer.ring();
  await within.until(() => within.polls === 2);
  for (let n = 0; n < 10; n++) await turn();
  expect(within.polls).toBe(2);
});

test('a closed doorbell can be listened to again', async () => {
  const owner = await sleeping();
  owner.bell.close();
  owner.bell.listen(owner.poll, systemScheduler);
  expect(() => owner.bell.listen(owner.poll, systemScheduler)).toThrow(/listener/);
  await owner.until(() => owner.state === ASLEEP);
  const before = owner.polls;
  owner.ringer.ring();
  await owner.until(() => owner.polls > before);
  owner.bell.close();
});

test('waitSync returns immediately after an earlier wake-up, and false after a timeout', () => {
  const owner = new Owner();
  expect(owner.bell.waitSync(0)).toBe(false);
  owner.ringer.ring();
  owner.ringer.ring();
  expect(owner.bell.waitSync(60_000)).toBe(true);
  expect(owner.bell.waitSync(1)).toBe(false);
  expect(owner.state).toBe(AWAKE);
});

test('a listening doorbell does not keep its thread alive', async () => {
  const memory = new SharedArrayBuffer(DOORBELL_WORDS * 4);
  expect(await runThreads('./doorbell-idle-thread.ts', [memory])).toEqual([1]);
});
