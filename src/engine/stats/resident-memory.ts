let lastBytes = 0;

/**
 * Returns the resident memory of the process. If the system does not tell it (no free file descriptor), returns the
 * last known value.
 */
export function residentBytes(): number {
  try {
    lastBytes = process.memoryUsage.rss();
  } catch {}
  return lastBytes;
}
