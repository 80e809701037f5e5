/** How many cores of the machine have nothing to do. */
import { readFileSync } from 'node:fs';
import { cpus } from 'node:os';

/** Sums over all cores, in ms. */
interface CpuTimes {
  readonly idle: number;
  readonly all: number;
}

/** /proc/stat counts in hundredths of a second. */
const TICK_MS = 10;

/** Reads the CPU times. Work of low priority gives way, so it counts as idle. */
export function cpuTimes(): CpuTimes {
  try {
    // os.cpus() reads a file for each core, and leaves out the time in which a core waits for a disk.
    const [user, nice, system, idle, disk] = readFileSync('/proc/stat', 'latin1').split(/ +/, 6).slice(1).map(Number);
    return { idle: (nice + idle + disk) * TICK_MS, all: (user + nice + system + idle + disk) * TICK_MS };
  } catch {
    const cores = cpus().map(({ times }) => times);
    const idle = cores.reduce((sum, times) => sum + times.nice + times.idle, 0);
    return { idle, all: cores.reduce((sum, times) => sum + times.user + times.sys, idle) };
  }
}

/** Mean numbers of cores over the same time. */
export interface CoreUse {
  /** Infinity if the system does not count them, as some sandboxes do not. */
  readonly idle: number;
  /** The cores that this process has used. */
  readonly own: number;
}

/**
 * Returns a function that gives the use of cores since its last call, and zeros at the first one. Its argument is the
 * uptime in ms.
 */
export function coreUseMeter(): (uptimeMs: number) => CoreUse {
  let last: (CpuTimes & { ownMs: number; uptimeMs: number }) | null = null;
  return (uptimeMs) => {
    const before = last;
    const { user, system } = process.cpuUsage();
    last = { ...cpuTimes(), ownMs: (user + system) / 1000, uptimeMs };
    if (before === null) return { idle: 0, own: 0 };
    const elapsedMs = uptimeMs - before.uptimeMs;
    const idle = last.all > before.all ? (last.idle - before.idle) / elapsedMs : Number.POSITIVE_INFINITY;
    return { idle, own: (last.ownMs - before.ownMs) / elapsedMs };
  };
}
