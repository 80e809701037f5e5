/** Measures the CPU time that is available to the process: idle cores, and waits for a core. */
import { readFileSync } from 'node:fs';
import { cpus } from 'node:os';
import { readKernelFile } from './cgroups.ts';

/** CPU times summed over all cores, in ms. */
export interface CpuTimes {
  readonly idle: number;
  readonly all: number;
}

/** /proc/stat counts in hundredths of a second. */
const TICK_MS = 10;

/**
 * Reads the machine's cumulative CPU times. Low-priority (nice) time counts as idle, because such work yields the CPU
 * to the server.
 */
export function cpuTimes(): CpuTimes {
  try {
    // Prefer /proc/stat: os.cpus() reads one file per core and omits iowait time.
    const [user, nice, system, idle, disk] = readFileSync('/proc/stat', 'latin1').split(/ +/, 6).slice(1).map(Number);
    return { idle: (nice + idle + disk) * TICK_MS, all: (user + nice + system + idle + disk) * TICK_MS };
  } catch {
    const cores = cpus().map(({ times }) => times);
    const idle = cores.reduce((sum, times) => sum + times.nice + times.idle, 0);
    return { idle, all: cores.reduce((sum, times) => sum + times.user + times.sys, idle) };
  }
}

/** CPU usage, as average numbers of cores over one interval. */
export interface CoreUse {
  /** The number of idle cores, or Infinity if the OS reports no CPU times, as in some sandboxes. */
  readonly idle: number;
  /** The cores that this process has used. */
  readonly own: number;
}

/**
 * Returns a function that reports the CPU usage since its previous call, or zeros on the first call. Its argument is
 * the current uptime in ms.
 */
export function coreUseMeter(machine: {
  cpuUsage(): NodeJS.CpuUsage;
  cpuTimes(): CpuTimes;
}): (uptimeMs: number) => CoreUse {
  let last: (CpuTimes & { ownMs: number; uptimeMs: number }) | null = null;
  return (uptimeMs) => {
    const before = last;
    const { user, system } = machine.cpuUsage();
    last = { ...machine.cpuTimes(), ownMs: (user + system) / 1000, uptimeMs };
    if (before === null) return { idle: 0, own: 0 };
    const elapsedMs = uptimeMs - before.uptimeMs;
    const idle = last.all > before.all ? (last.idle - before.idle) / elapsedMs : Number.POSITIVE_INFINITY;
    return { idle, own: (last.ownMs - before.ownMs) / elapsedMs };
  };
}

/** Returns the total time in ms for which this thread was runnable but had no core, or 0 if that is unknown. */
export function runQueueMs(): number {
  return Number(readKernelFile('/proc/thread-self/schedstat').split(' ')[1] ?? 0) / 1e6;
}
