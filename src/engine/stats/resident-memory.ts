let lastBytes = 0;

/**
 * Returns the resident set size of the process. If it cannot be read (for example, no file descriptor is free), returns
 * the last known value.
 */
export function residentBytes(): number {
  try {
    lastBytes = process.memoryUsage.rss();
  } catch {}
  return lastBytes;
}
