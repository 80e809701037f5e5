/** How waits for the disk (src/storage/journal/disk-waits.ts) appear in INFO, LATENCY and the log. */
import type { DiskWaitCause, DiskWaitStats, DiskWaits } from '../../storage/journal/disk-waits.ts';
import type { InfoFields } from './info-fields.ts';
import type { LatencyEvent } from './latency-events.ts';

/** For each cause of a disk wait: its LATENCY event (null if no client waits), and an explanation for the operator. */
export const DISK_WAIT_REPORTS: Record<DiskWaitCause, { event: LatencyEvent | null; text: string }> = {
  write: { event: 'aof-write', text: 'Clients wait for writes to the AOF.' },
  backlog: {
    event: 'aof-write',
    text: 'Writes wait because too much buffered data has not been written to the AOF yet.',
  },
  fsync: {
    event: null,
    // The first sentence is identical to Redis's, because log monitors search for it.
    text: 'Asynchronous AOF fsync is taking too long (disk is busy?). With everysec a power failure can lose more than a second of writes.',
  },
  always: { event: 'aof-fsync-always', text: 'Replies wait for fsync because of the policy always or WAITAOF.' },
  strict: { event: 'aof-write-pending-fsync', text: 'Writes wait for fsync because of aof-strict-everysec.' },
  rewrite: { event: 'aof-rename', text: 'Clients wait while a rewrite replaces the AOF files.' },
  consensus_log: { event: 'log-fsync', text: 'Commits wait for writes and syncs of the consensus log.' },
  admin: { event: 'admin-fsync', text: 'Clients wait for the disk during a save or a configuration change.' },
};

/** Describes the waits of one cause in one line. */
export function describeDiskWaits({ cause, slowWaits, longestMs, currentMs }: DiskWaitStats): string {
  const running = currentMs > 0 ? `, current ${currentMs} ms` : '';
  return `${DISK_WAIT_REPORTS[cause].text} Slow waits so far: ${slowWaits}, longest ${longestMs} ms${running}.`;
}

/** Adds the fields about waits for the disk to INFO persistence. */
export function addDiskWaitFields(waits: DiskWaits, fields: InfoFields): void {
  const all = waits.all();
  const slow = all.filter(({ isSlow }) => isSlow).map(({ cause }) => cause);
  fields.add('disk_slow', +(slow.length > 0));
  fields.add('disk_slow_causes', slow.join());
  for (const cause of slow) fields.add(`disk_slow_${cause}`, DISK_WAIT_REPORTS[cause].text);
  for (const { cause, totalMs, slowWaits, longestMs, currentMs } of all)
    fields.add(
      `disk_wait_${cause}`,
      `total_ms=${totalMs},slow=${slowWaits},max_ms=${longestMs},current_ms=${currentMs}`,
    );
}
