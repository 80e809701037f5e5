/** The memory limit and the CPU quota that the process's cgroup and its ancestors impose, in version 1 or 2. */
import { readFileSync } from 'node:fs';
import { availableParallelism, totalmem } from 'node:os';

type ReadFile = (path: string) => string;

/** Returns '' if the file cannot be read, because these files exist only on Linux, and not in every sandbox. */
export function readKernelFile(path: string): string {
  if (process.platform !== 'linux') return '';
  try {
    return readFileSync(path, 'latin1');
  } catch {
    return '';
  }
}

/**
 * Returns the directories of the process's cgroup and its ancestors, innermost first. They need not exist: a container
 * without a cgroup namespace sees the host's path, but has its own cgroup mounted at the root.
 */
function hierarchyOf(controller: 'cpu' | 'memory', read: ReadFile): { isV1: boolean; directories: string[] } {
  const groups = read('/proc/self/cgroup');
  const v1Path = new RegExp(`^\\d+:(?:\\w+,)*${controller}(?:,\\w+)*:(.*)$`, 'm').exec(groups)?.[1];
  const path = v1Path ?? /^0::(.*)$/m.exec(groups)?.[1] ?? '';
  const directories = [v1Path === undefined ? '/sys/fs/cgroup' : `/sys/fs/cgroup/${controller}`];
  for (const name of path.split('/')) if (name !== '') directories.unshift(`${directories[0]}/${name}`);
  return { isV1: v1Path !== undefined, directories };
}

/** Returns a field of a `.stat` file, or 0 if the field is missing. */
function fieldOf(stat: string, name: string): number {
  return Number(new RegExp(`^${name} (\\d+)`, 'm').exec(stat)?.[1] ?? 0);
}

/** Returns the memory limit of each cgroup of the hierarchy, which is Infinity for `max` and for a missing file. */
function memoryLimits(read: ReadFile): { directory: string; bytes: number }[] {
  const { isV1, directories } = hierarchyOf('memory', read);
  return directories.map((directory) => {
    const file = (name: string): string => read(`${directory}/memory.${name}`);
    // Version 1 also reports the limit of ancestors that a container cannot see. Its soft limit is ignored, because a
    // process may exceed it. Above `high` of version 2, the kernel stalls the process.
    const limits = isV1
      ? [file('limit_in_bytes'), fieldOf(file('stat'), 'hierarchical_memory_limit')]
      : [file('max'), file('high')];
    return { directory, bytes: Math.min(...limits.map((limit) => Number(limit) || Infinity)) };
  });
}

/** Returns the lower of `ulimit -d` and `ulimit -v` in bytes, or Infinity. */
function resourceLimit(read: ReadFile): number {
  const limits = read('/proc/self/limits').matchAll(/^Max (?:data size|address space) +(\d+)/gm);
  return Math.min(...limits.map(([, bytes]) => Number(bytes)));
}

let lastLimit: number | null = null;

/** Returns the limit in bytes, or 0 if there is no limit below the machine's total memory. */
export function containerMemoryLimit(read: ReadFile = readKernelFile): number {
  if (read('/proc/self/cgroup') !== '')
    lastLimit = Math.min(resourceLimit(read), ...memoryLimits(read).map(({ bytes }) => bytes));
  // Keep the last limit while no file descriptor is free. Ask Node.js only if the files have never been readable,
  // because Node.js ignores the ancestors and counts the soft limit.
  const lowest = lastLimit ?? process.constrainedMemory();
  return lowest < totalmem() ? lowest : 0;
}

/** Returns the bytes that remain under all memory limits, or Infinity. Cached files count as free. */
export function containerFreeMemory(read: ReadFile = readKernelFile): number {
  const used = (directory: string): number => fieldOf(read(`${directory}/memory.stat`), '(?:anon|total_rss)');
  return Math.min(resourceLimit(read), ...memoryLimits(read).map(({ directory, bytes }) => bytes - used(directory)));
}

/** Returns the innermost cgroup with the lowest CPU quota, or null if no cgroup has a quota. */
function lowestCpuQuota(read: ReadFile): { directory: string; cores: number } | null {
  const { isV1, directories } = hierarchyOf('cpu', read);
  const quotas = directories.map((directory) => {
    const file = (name: string): string => read(`${directory}/cpu.${name}`);
    const [quota, period] = isV1 ? [file('cfs_quota_us'), file('cfs_period_us')] : file('max').split(' ');
    return { directory, cores: Number(quota) / Number(period) };
  });
  return quotas.filter(({ cores }) => cores > 0).sort((a, b) => a.cores - b.cores)[0] ?? null;
}

/** Returns the number of cores that the process can use fully, and at least 1. */
export function availableCores(read: ReadFile = readKernelFile): number {
  return Math.max(1, Math.min(availableParallelism(), Math.floor(lowestCpuQuota(read)?.cores ?? Infinity)));
}

/** The cumulative throttling statistics of a cgroup. */
export interface CpuThrottling {
  readonly periods: number;
  readonly throttledPeriods: number;
  readonly throttledMs: number;
}

/** Returns the statistics of the cgroup with the lowest CPU quota. All are 0 if there is no quota. */
export function cpuThrottling(read: ReadFile = readKernelFile): CpuThrottling {
  const quota = lowestCpuQuota(read);
  const stat = quota === null ? '' : read(`${quota.directory}/cpu.stat`);
  return {
    periods: fieldOf(stat, 'nr_periods'),
    throttledPeriods: fieldOf(stat, 'nr_throttled'),
    throttledMs: fieldOf(stat, 'throttled_usec') / 1e3 + fieldOf(stat, 'throttled_time') / 1e6,
  };
}
