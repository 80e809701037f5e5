let lastBytes = 0;

/** Resident memory of the process. If the system does not return it (no free file descriptor), INFO shows the last known value. */
export function residentBytes(): number {
  try {
    lastBytes = process.memoryUsage.rss();
  } catch {}
  return lastBytes;
}
