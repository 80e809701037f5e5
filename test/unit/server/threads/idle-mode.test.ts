/** Tests when an idle thread collects its garbage. */
import { expect, test } from 'vitest';
import type { ServerCounters } from '../../../../src/engine/stats/server-counters.ts';
import { IdleMode } from '../../../../src/server/threads/idle-mode.ts';
import type { ShardAccess } from '../../../../src/storage/shard/shard-access.ts';
import { ACCEPTOR, PROCESS } from '../../../../src/storage/shard/shared-memory.ts';

/** Returns a function that sets the total of commands, lets `seconds` pass, and returns the number of collections. */
function simulate(): (commands: number, seconds: number) => number {
  let [total, uptimeMs, trims] = [0, 0, 0];
  const access = { process: new Int32Array(PROCESS.idle + 1), stateBits: () => 0, heartbeats: { markIdle() {} } };
  const counters = { sum: () => total } as unknown as ServerCounters;
  const idleMode = new IdleMode({ trimMemory: () => trims++ }, access as unknown as ShardAccess, ACCEPTOR, counters);
  return (commands, seconds) => {
    [total, trims] = [commands, 0];
    for (let second = 0; second < seconds; second++) idleMode.begins((uptimeMs += 1000));
    return trims;
  };
}

test('startup garbage is collected once, after 20 seconds', () => {
  const idleAfter = simulate();
  expect(idleAfter(10, 19)).toBe(0);
  expect(idleAfter(10, 100)).toBe(1);
  expect(idleAfter(99_000, 100)).toBe(0);
});

test('garbage is collected once after each large workload, but not in a short pause', () => {
  const idleAfter = simulate();
  expect(idleAfter(0, 30)).toBe(1);
  expect(idleAfter(100_000, 50)).toBe(0);
  expect(idleAfter(200_000, 70)).toBe(1);
  expect(idleAfter(250_000, 100)).toBe(0);
  expect(idleAfter(300_000, 100)).toBe(1);
});

test('workloads are still noticed after CONFIG RESETSTAT', () => {
  const idleAfter = simulate();
  expect(idleAfter(0, 30)).toBe(1);
  expect(idleAfter(1_000_000, 100)).toBe(1);
  expect(idleAfter(0, 100)).toBe(0);
  expect(idleAfter(100_000, 100)).toBe(1);
});
