/** The memory limit of the container, or of the cgroup, that the process runs in. */
import { readFileSync } from 'node:fs';
import { totalmem } from 'node:os';

/** The path at which a container sees its own cgroup v1 memory controller. */
const CGROUP_V1 = '/sys/fs/cgroup/memory';

/** Returns the limit in bytes, or 0 if there is no limit below the machine's total memory. */
export function containerMemoryLimit(): number {
  let bytes = process.constrainedMemory();
  if (bytes === 0 || bytes >= totalmem()) return 0;
  // Node.js also reports the cgroup v1 soft limit (docker --memory-reservation), which a process may exceed. Use the
  // hard limit in that case.
  if (bytes === cgroupNumber('memory.soft_limit_in_bytes')) bytes = cgroupNumber('memory.limit_in_bytes') ?? bytes;
  return bytes < totalmem() ? bytes : 0;
}

function cgroupNumber(name: string): number | null {
  const path = `${CGROUP_V1}/${name}`;
  try {
    return Number(readFileSync(path, 'latin1'));
  } catch {
    // The cgroup does not exist, or no file descriptor is free. The caller then uses the value from Node.js.
    return null;
  }
}
