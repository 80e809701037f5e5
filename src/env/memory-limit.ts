/** The memory limit of the container, or of the cgroup, that the process runs in. */
import { readFileSync } from 'node:fs';
import { totalmem } from 'node:os';

/** A container sees its own cgroup of version 1 here. */
const CGROUP_V1 = '/sys/fs/cgroup/memory';

/** Returns the limit in bytes, or 0 if there is none below the memory of the machine. */
export function containerMemoryLimit(): number {
  let bytes = process.constrainedMemory();
  if (bytes === 0 || bytes >= totalmem()) return 0;
  // Node.js reports a soft limit of version 1, too (docker --memory-reservation), but a process may exceed that.
  if (bytes === cgroupNumber('memory.soft_limit_in_bytes')) bytes = cgroupNumber('memory.limit_in_bytes') ?? bytes;
  return bytes < totalmem() ? bytes : 0;
}

function cgroupNumber(name: string): number | null {
  const path = `${CGROUP_V1}/${name}`;
  try {
    return Number(readFileSync(path, 'latin1'));
  } catch {
    // There is no such cgroup, or no free file descriptor. The number of Node.js then stands.
    return null;
  }
}
