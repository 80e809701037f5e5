/** What a process uses, as Linux reports it. */
import { readdirSync, readFileSync } from 'node:fs';

/** CPU time of all threads of the process so far. */
export function cpuMs(pid: number): number {
  const threads = readdirSync(`/proc/${pid}/task`);
  const ran = threads.map((id) => Number(readFileSync(`/proc/${pid}/task/${id}/schedstat`, 'latin1').split(' ')[0]));
  return ran.reduce((sum, nanoseconds) => sum + nanoseconds, 0) / 1e6;
}

export function residentMb(pid: number): number {
  return statusMb(pid, 'VmRSS');
}

/** Returns the highest resident size that the process has had. */
export function peakResidentMb(pid: number): number {
  return statusMb(pid, 'VmHWM');
}

function statusMb(pid: number, field: string): number {
  return Number(new RegExp(`${field}:\\s+(\\d+)`).exec(readFileSync(`/proc/${pid}/status`, 'latin1'))![1]) / 1024;
}

/** Returns the number of write system calls so far, to files and sockets. Writes through io_uring are not counted. */
export function writeCalls(pid: number): number {
  return Number(/^syscw: (\d+)/m.exec(readFileSync(`/proc/${pid}/io`, 'latin1'))![1]);
}
