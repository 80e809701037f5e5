import { describe, expect, test } from 'vitest';
import { EmbeddedHost } from '../../../src/embedded/embedded-host.ts';
import { ProgramClock } from '../../../src/embedded/server-clock.ts';
import { pauseFor } from '../../support/wait-until.ts';

function setUp() {
  const host = new EmbeddedHost(() => {});
  const seen: unknown[] = [];
  host.follow({
    onSignal() {},
    onAbort() {},
    onError(error) {
      seen.push(error);
      host.exit(1, 'a report');
    },
  });
  return { host, seen };
}

const bug = new Error('a bug');
const fail = (): never => {
  throw bug;
};

describe('an error stops the server once, with the error as the cause', () => {
  test.each<[string, (host: EmbeddedHost) => void]>([
    ['in a callback', (host) => host.guard(fail, undefined)()],
    ['in the next iteration', (host) => host.soon(fail)],
    ['in a timer', (host) => void host.after(1, fail)],
    ['in a promise', (host) => host.watch(Promise.reject(bug))],
  ])('%s', async (_, run) => {
    const { host, seen } = setUp();
    run(host);
    await expect(host.closed).rejects.toMatchObject({ message: 'a bug', cause: bug });
    run(host);
    await new Promise((resolve) => setImmediate(resolve));
    expect(seen).toEqual([bug]);
  });
});

test('after exit no callback runs, and the exit handlers have run', async () => {
  const { host } = setUp();
  const ran: string[] = [];
  const note = host.guard((what: string) => ran.push(what), -1);
  host.atExit(() => ran.push('freed'));
  host.after(1, () => ran.push('timer'));
  host.soon(() => ran.push('soon'));
  expect(note('before')).toBe(1);
  expect(() => host.exit(0, '')).toThrow();
  await host.closed;
  expect(note('after')).toBe(-1);
  await pauseFor(5);
  expect(ran).toEqual(['before', 'freed']);
});

test('advancing the clock fires only the timers that are due, earliest first', async () => {
  const { host } = setUp();
  const ran: string[] = [];
  host.after(60_000, () => ran.push('second'));
  host.after(30_000, () => ran.push('first'));
  host.after(30_000, () => ran.push('taken back')).close();
  host.after(90_000, () => ran.push('later'));
  const [wall, steady, micros] = [host.clock.wallMs(), host.clock.uptimeMs(), host.nowMicros()];
  const listener = {
    beforeChange: async () => {},
    onChange: () => host.rescheduleTimers(),
    afterChange: async () => {},
  };
  await new ProgramClock(host.clock, listener).advance(60_000);
  expect(ran).toEqual(['first', 'second']);
  expect(host.clock.wallMs() - wall).toBeGreaterThanOrEqual(60_000);
  expect(host.clock.uptimeMs() - steady).toBeGreaterThanOrEqual(60_000);
  expect(host.nowMicros() - micros).toBeGreaterThanOrEqual(60_000_000);
  host.end(null);
});

test('advancing the clock loses no time when the system clock ticks meanwhile', async () => {
  const { host } = setUp();
  const clock = new ProgramClock(host.clock, {
    beforeChange: async () => {},
    onChange() {},
    afterChange: async () => {},
  });
  const write = host.clock.write.bind(host.clock);
  host.clock.write = (...args) => {
    for (const until = Date.now() + 5; Date.now() < until;);
    write(...args);
  };
  await clock.advance(60_000);
  const realMs = Date.now();
  expect(clock.now() - realMs).toBeGreaterThanOrEqual(60_000);
  host.end(null);
});
