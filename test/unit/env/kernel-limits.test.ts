/** Tests what Skein computes from the kernel's limits, and how it reacts when the kernel has no memory. */
import fs from 'node:fs';
import { syncBuiltinESMExports } from 'node:module';
import { expect, test, vi } from 'vitest';
import { committableBytes } from '../../../native-free-shm/available-memory.ts';
import { IoUring } from '../../../src/env/io-uring.ts';
import { uringError } from '../../../src/server/net/io-backend.ts';

test.each([
  [32_000, 1000],
  [64_000_000, 131_072],
])('strict overcommit withholds its reserves from a process of %d kB', (size, userReserve) => {
  const planted = new Map<unknown, string>()
    .set('/proc/self/limits', '')
    .set('/proc/self/status', `VmSize:\t${size} kB\n`)
    .set('/proc/meminfo', 'CommitLimit:  900000 kB\nCommitted_AS:  400000 kB\n')
    .set('/proc/sys/vm/overcommit_memory', '2\n')
    .set('/proc/sys/vm/admin_reserve_kbytes', '8192\n')
    .set('/proc/sys/vm/user_reserve_kbytes', '131072\n');
  const spy = vi.spyOn(fs, 'readFileSync').mockImplementation((path) => planted.get(path)!);
  syncBuiltinESMExports();
  const bytes = committableBytes();
  spy.mockRestore();
  syncBuiltinESMExports();
  expect(bytes).toBe((500_000 - 8192 - userReserve) * 1024);
});

test.runIf(uringError() === null)('io_uring outlasts a time in which the kernel rejects submissions', () => {
  const ring = new IoUring();
  const { enter } = ring.system;
  const untilMs = performance.now() + 50;
  let rejections = 0;
  ring.system.enter = (...args) => (performance.now() < untilMs ? -Math.sign(++rejections) : enter(...args));
  ring.cancel(7, 1);
  ring.enter(0);
  expect([ring.takeCompletion(), ring.tag]).toEqual([true, 7]);
  expect(rejections).toBeLessThan(100);
  ring.close();
});
