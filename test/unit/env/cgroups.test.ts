import { availableParallelism } from 'node:os';
import { expect, test } from 'vitest';
import { availableCores, containerFreeMemory, containerMemoryLimit, cpuThrottling } from '../../../src/env/cgroups.ts';

const V1 = '4:memory:/a/b\n3:cpuset:/other\n2:cpu,cpuacct:/a/b\n0::/';
const V2 = '0::/a/b';
const NO_V1_LIMIT = '9223372036854771712';

/** Returns a reader for a process in `groups`. The names of `files` are relative to /sys/fs/cgroup. */
function kernel(groups: string, files: Record<string, string | number>) {
  return (path: string): string => {
    const content = path === '/proc/self/cgroup' ? groups : files[path.replace('/sys/fs/cgroup/', '')];
    return content === undefined ? '' : `${content}\n`;
  };
}

test.each([
  ['no limit', V2, { 'a/b/memory.max': 'max', 'a/b/memory.high': 'max' }, 0],
  ['a parent', V2, { 'a/b/memory.max': 'max', 'a/memory.max': 400 }, 400],
  ['a lower parent', V2, { 'a/b/memory.max': 500, 'a/memory.high': 400, 'memory.max': 600 }, 400],
  ['a cgroup namespace', '0::/', { 'memory.max': 400 }, 400],
  [
    'a parent in version 1',
    V1,
    { 'memory/a/b/memory.limit_in_bytes': NO_V1_LIMIT, 'memory/a/memory.limit_in_bytes': 400 },
    400,
  ],
  ['a parent outside the container', V1, { 'memory/memory.stat': 'rss 1\nhierarchical_memory_limit 400' }, 400],
  [
    'only a soft limit',
    V1,
    { 'memory/a/b/memory.limit_in_bytes': NO_V1_LIMIT, 'memory/a/b/memory.soft_limit_in_bytes': 9 },
    0,
  ],
  [
    'a soft and a hard limit',
    V1,
    { 'memory/a/b/memory.limit_in_bytes': 400, 'memory/a/b/memory.soft_limit_in_bytes': 9 },
    400,
  ],
  ['ulimit', V2, { '/proc/self/limits': 'Max data size   400   500\nMax address space   unlimited' }, 400],
])('the memory limit with %s', (_, groups, files, bytes) => {
  expect(containerMemoryLimit(kernel(groups, files))).toBe(bytes);
});

test('the memory limit stays in effect while no file can be opened', () => {
  containerMemoryLimit(kernel(V2, { 'a/memory.max': 300 }));
  expect(containerMemoryLimit(() => '')).toBe(300);
});

test('the free memory counts what other cgroups use below the same parent', () => {
  const files = {
    'a/b/memory.max': 400,
    'a/b/memory.stat': 'anon 10',
    'a/memory.max': 900,
    'a/memory.stat': 'anon 800',
  };
  expect(containerFreeMemory(kernel(V2, files))).toBe(100);
});

const v1Quota = (at: string, quota: number) => ({
  [`${at}/cpu.cfs_quota_us`]: quota,
  [`${at}/cpu.cfs_period_us`]: 100,
});

test.each([
  ['a/b', V2, { 'a/b/cpu.max': '50 100', 'a/cpu.max': 'max 100' }],
  ['a', V2, { 'a/b/cpu.max': '400 100', 'a/cpu.max': '150 100' }],
  ['cpu/a/b', V1, v1Quota('cpu/a/b', 100)],
  ['cpu/a', V1, { ...v1Quota('cpu/a/b', -1), ...v1Quota('cpu/a', 100) }],
  ['cpu', V1, v1Quota('cpu', 100)],
])('finds the CPU quota and the throttling in %s', (directory, groups, files) => {
  const time = groups === V1 ? 'throttled_time 7000000' : 'throttled_usec 7000';
  const read = kernel(groups, { ...files, [`${directory}/cpu.stat`]: `nr_periods 9\nnr_throttled 8\n${time}` });
  expect(cpuThrottling(read)).toEqual({ periods: 9, throttledPeriods: 8, throttledMs: 7 });
  expect(availableCores(read)).toBe(1);
});

test('all cores are available without a quota', () => {
  expect(availableCores(kernel(V2, { 'a/cpu.max': 'max 100' }))).toBe(availableParallelism());
});
