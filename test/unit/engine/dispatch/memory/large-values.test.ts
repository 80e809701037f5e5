/**
 * Long values are copied outside the latch. While one worker copies, another runs commands on the same key, and all
 * clients must see whole values in one order. The tests force this overlap by running those commands from inside the
 * copy functions.
 */
import * as fc from 'fast-check';
import { describe, expect, test } from 'vitest';
import { checkMemory } from '../../../../../native-free-shm/memory/memory-checker.ts';
import { type RigClient, type RigWorker, WorkerRig } from '../worker-rig.ts';

const LONG = 100_000;

function bulk(value: string | null): string {
  return value === null ? '$-1\r\n' : `$${value.length}\r\n${value}\r\n`;
}

/** Runs `during` once, with no latch held, when the next copy into or out of the arena is made. */
function onCopy(worker: RigWorker, which: 'in' | 'out', during: () => void): { happened: boolean } {
  const seen = { happened: false };
  const { large } = worker.executor.ctx;
  const target = which === 'in' ? large : worker.reply;
  const name = which === 'in' ? 'fill' : 'insertBulks';
  const original = Reflect.get(target, name) as (...args: unknown[]) => void;
  const hook = function (this: unknown, ...args: unknown[]): void {
    if (!seen.happened) {
      seen.happened = true;
      during();
    }
    original.apply(this, args);
  };
  Object.defineProperty(target, name, { value: hook, configurable: true, writable: true });
  return seen;
}

function unhook(worker: RigWorker): void {
  Reflect.deleteProperty(worker.executor.ctx.large, 'fill');
  Reflect.deleteProperty(worker.reply, 'insertBulks');
}

/** Returns the blocks that are still live after all keys were deleted. These have leaked. */
function leaked(rig: WorkerRig): number {
  const [worker] = rig.workers;
  worker.send(worker.connect(), 'FLUSHALL');
  let blocks = 0;
  rig.shared.shards.forEach((shard, i) => {
    const ks = worker.access.spaces[i];
    while (ks.freeDropped(1000));
    ks.arena.freeOrphans();
    blocks += checkMemory(shard.arena).liveBlocks;
  });
  return blocks;
}

function pair(): { rig: WorkerRig; one: RigWorker; two: RigWorker; a: RigClient; b: RigClient } {
  const rig = new WorkerRig({ workers: 2 });
  const [one, two] = rig.workers;
  return { rig, one, two, a: one.connect(), b: two.connect() };
}

const OLD = 'o'.repeat(LONG);

describe('a long value in a reply', () => {
  test.each([
    ['SET', 'k', 'short'],
    ['SET', 'k', 'n'.repeat(LONG)],
    ['APPEND', 'k', 'tail'],
    ['SETRANGE', 'k', '5', 'patch'],
    ['SETBIT', 'k', '9', '1'],
    ['BITFIELD', 'k', 'SET', 'u8', '0', '1'],
    ['DEL', 'k'],
    ['EXPIRE', 'k', '100'],
    ['RENAME', 'k', 'l'],
    ['FLUSHALL'],
  ])('stays as it was under the latch, even if %s runs during the copy', (...command) => {
    const { rig, one, two, a, b } = pair();
    one.send(a, 'SET', 'k', OLD);
    const copy = onCopy(one, 'out', () => {
      expect(two.send(b, ...command)).toMatch(/^[:+*]/);
      const capacity = two.access.spaces[0];
      while (capacity.freeDropped(1000));
      capacity.arena.freeOrphans();
      // These writes would overwrite the value if its memory had been freed.
      for (let i = 0; i < 4; i++) two.send(b, 'SET', `other${i}`, 'x'.repeat(LONG));
    });
    expect(one.send(a, 'GET', 'k')).toBe(bulk(OLD));
    expect(copy.happened).toBe(true);
    unhook(one);
    expect(leaked(rig)).toBe(0);
  });

  test.each([
    ['GETRANGE', ['GETRANGE', 'k', '3', '-3'], OLD.slice(3, -2)],
    ['GETDEL', ['GETDEL', 'k'], OLD],
    ['GETEX', ['GETEX', 'k', 'EX', '5'], OLD],
    ['GETSET', ['GETSET', 'k', 'n'], OLD],
    ['SET with GET', ['SET', 'k', 'n', 'GET'], OLD],
  ])('is pinned and copied after the latch is released: %s', (_, command, answer) => {
    const { rig, one, two, a, b } = pair();
    one.send(a, 'SET', 'k', OLD);
    const copy = onCopy(one, 'out', () => two.send(b, 'SET', 'k', 'm'.repeat(LONG)));
    expect(one.send(a, ...command)).toBe(bulk(answer));
    expect(copy.happened).toBe(true);
    unhook(one);
    expect(leaked(rig)).toBe(0);
  });

  test('keeps its position among the other values of MGET', () => {
    const { rig, one, two, a, b } = pair();
    const values = ['s', OLD, null, 't'.repeat(70), 'u'.repeat(LONG), 'v'.repeat(LONG + 1)];
    for (const [i, value] of values.entries()) if (value !== null) one.send(a, 'SET', `k${i}`, value);
    const copy = onCopy(one, 'out', () => two.send(b, 'FLUSHALL'));
    const got = one.send(a, 'MGET', ...values.map((_, i) => `k${i}`));
    expect(got).toBe(`*6\r\n${values.map(bulk).join('')}`);
    expect(copy.happened).toBe(true);
    unhook(one);
    expect(leaked(rig)).toBe(0);
  });

  test('a reply that runs out of memory becomes an error, and the pin is released', () => {
    const { rig, one, a } = pair();
    one.send(a, 'SET', 'k', OLD);
    onCopy(one, 'out', () => {
      throw new RangeError('no memory');
    });
    expect(one.send(a, 'GET', 'k')).toMatch(/^-ERR internal error in get: no memory/);
    unhook(one);
    expect(one.send(a, 'GET', 'k')).toBe(bulk(OLD));
    expect(leaked(rig)).toBe(0);
  });
});

const NEW = 'n'.repeat(LONG);

describe('a long value that is stored', () => {
  test.each([
    ['SET', ['SET', 'k', NEW]],
    ['SET with options', ['SET', 'k', NEW, 'EX', '10', 'XX']],
    ['SETEX', ['SETEX', 'k', '10', NEW]],
    ['PSETEX', ['PSETEX', 'k', '10000', NEW]],
    ['GETSET', ['GETSET', 'k', NEW]],
    ['MSET', ['MSET', 'j', 'short', 'k', NEW]],
  ])('is copied before its latch is taken: %s', (_, command) => {
    const { rig, one, two, a, b } = pair();
    one.send(a, 'SET', 'k', 'old');
    const copy = onCopy(one, 'in', () => {
      expect(two.send(b, 'GET', 'k')).toBe(bulk('old'));
      two.send(b, 'SET', 'k', 'between');
    });
    const answer = one.send(a, ...command);
    if (command[0] === 'GETSET') expect(answer).toBe(bulk('between'));
    else expect(answer).toBe('+OK\r\n');
    expect(copy.happened).toBe(true);
    unhook(one);
    expect(two.send(b, 'GET', 'k')).toBe(bulk(NEW));
    expect(leaked(rig)).toBe(0);
  });

  test.each([
    ['SET NX', ['SET', 'k', NEW, 'NX'], '$-1\r\n'],
    ['SETNX', ['SETNX', 'k', NEW], ':0\r\n'],
    ['MSETNX', ['MSETNX', 'j', NEW, 'k', NEW], ':0\r\n'],
    ['SET with a bad option', ['SET', 'k', NEW, 'WHAT'], '-ERR syntax error\r\n'],
    ['MSET without a value', ['MSET', 'j', NEW, 'k'], "-ERR wrong number of arguments for 'mset' command\r\n"],
  ])('does not leak when the command does not store it: %s', (_, command, answer) => {
    const { rig, one, a } = pair();
    one.send(a, 'SET', 'k', 'old');
    const copy = onCopy(one, 'in', () => {});
    expect(one.send(a, ...command)).toBe(answer);
    expect(copy.happened).toBe(true);
    expect(one.send(a, 'GET', 'k')).toBe(bulk('old'));
    expect(leaked(rig)).toBe(0);
  });

  test('is allocated only once, and rejected if it does not fit', () => {
    const rig = new WorkerRig({ arenaBytes: 40 << 20 });
    const [worker] = rig.workers;
    const client = worker.connect();
    expect(worker.send(client, 'SET', 'k', 'x'.repeat(18 << 20))).toBe('+OK\r\n');
    expect(worker.send(client, 'SET', 'l', 'x'.repeat(18 << 20))).toMatch(/^-OOM/);
    expect(worker.send(client, 'STRLEN', 'k')).toBe(`:${18 << 20}\r\n`);
    expect(leaked(rig)).toBe(0);
  });

  test('is not copied again when its command has to wait', () => {
    const { rig, one, a } = pair();
    const latch = rig.outside.latches[0];
    let copies = 0;
    onCopy(one, 'in', () => {
      copies++;
      expect(latch.tryAcquire()).toBe(true);
    });
    expect(one.send(a, 'SET', 'k', NEW)).toBe(null);
    rig.poll();
    expect(a.replies).toEqual([]);
    latch.release();
    rig.poll();
    expect([a.replies, copies]).toEqual([['+OK\r\n'], 1]);
    expect(one.send(a, 'GET', 'k')).toBe(bulk(NEW));
    unhook(one);
    expect(leaked(rig)).toBe(0);
  });

  test('is freed if the client disconnects while waiting', () => {
    const { rig, one, a } = pair();
    const latch = rig.outside.latches[0];
    onCopy(one, 'in', () => latch.tryAcquire());
    one.send(a, 'SET', 'k', NEW);
    a.session.peer = null;
    rig.poll();
    latch.release();
    rig.poll();
    unhook(one);
    expect(one.send(one.connect(), 'EXISTS', 'k')).toBe(':0\r\n');
    expect(leaked(rig)).toBe(0);
  });

  test.each(['before', 'while'])('waits if the latch of another worker is busy %s it is copied', (when) => {
    const { rig, two, b } = pair();
    const latch = rig.outside.latches[0];
    if (when === 'before') latch.tryAcquire();
    else onCopy(two, 'in', () => latch.tryAcquire());
    expect(two.send(b, 'SET', 'k', NEW)).toBe(null);
    rig.poll();
    latch.release();
    rig.poll();
    expect(b.replies).toEqual(['+OK\r\n']);
    unhook(two);
    latch.tryAcquire();
    two.send(b, 'GET', 'k');
    rig.poll();
    latch.release();
    rig.poll();
    expect(b.replies[1]).toBe(bulk(NEW));
    expect(leaked(rig)).toBe(0);
  });
});

/** A command for the property test: its arguments, and a model of its effect on the value of the single key. */
interface Act {
  words: string[];
  apply(value: string | null): { value: string | null; reply: string };
}

const values = fc.oneof(
  fc.constantFrom('a', 'b').map((c) => c.repeat(10)),
  fc.constantFrom('c', 'd', 'e', 'f').map((c) => c.repeat(LONG)),
);
const acts: fc.Arbitrary<Act> = fc.oneof(
  fc.constant<Act>({ words: ['GET', 'k'], apply: (value) => ({ value, reply: bulk(value) }) }),
  fc.constant<Act>({ words: ['GETDEL', 'k'], apply: (value) => ({ value: null, reply: bulk(value) }) }),
  fc.constant<Act>({
    words: ['DEL', 'k'],
    apply: (value) => ({ value: null, reply: value === null ? ':0\r\n' : ':1\r\n' }),
  }),
  fc.constant<Act>({
    words: ['SETRANGE', 'k', '2', 'zz'],
    apply(value) {
      const old = value ?? '';
      const next = `${old.slice(0, 2).padEnd(2, '\0')}zz${old.slice(4)}`;
      return { value: next, reply: `:${next.length}\r\n` };
    },
  }),
  values.map<Act>((v) => ({ words: ['SET', 'k', v], apply: () => ({ value: v, reply: '+OK\r\n' }) })),
  values.map<Act>((v) => ({ words: ['GETSET', 'k', v], apply: (value) => ({ value: v, reply: bulk(value) }) })),
  values.map<Act>((v) => ({
    words: ['SETNX', 'k', v],
    apply: (value) => ({ value: value ?? v, reply: value === null ? ':1\r\n' : ':0\r\n' }),
  })),
);

test('commands that run during the copies of other commands are linearizable', async () => {
  const round = fc.record({ outer: acts, atIn: acts, atOut: acts });
  await fc.assert(
    fc.property(fc.array(round, { minLength: 1, maxLength: 12 }), (rounds) => {
      const { rig, one, two, a, b } = pair();
      let value: string | null = null;
      const runInner = (act: Act): void => {
        const effect = act.apply(value);
        value = effect.value;
        expect(two.send(b, ...act.words)).toBe(effect.reply);
      };
      for (const { outer, atIn, atOut } of rounds) {
        // The outer command takes effect under the latch: after the commands that run while it copies into the arena,
        // and before the commands that run while it copies out.
        let expected: string | null = null;
        const happen = (): void => {
          const effect = outer.apply(value);
          value = effect.value;
          expected = effect.reply;
        };
        onCopy(one, 'in', () => runInner(atIn));
        onCopy(one, 'out', () => {
          happen();
          runInner(atOut);
        });
        const reply = one.send(a, ...outer.words);
        if (expected === null) happen();
        unhook(one);
        expect(reply).toBe(expected);
        checkMemory(rig.shared.shards[0].arena);
      }
      expect(two.send(b, 'GET', 'k')).toBe(bulk(value));
      expect(leaked(rig)).toBe(0);
    }),
    { numRuns: 40 },
  );
});
