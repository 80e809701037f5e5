/** Formats the reports of LATENCY GRAPH and LATENCY DOCTOR. */

import type { SettingsStore } from '../../config/settings-store.ts';
import type { LatencyEvent, LatencySeries } from '../../engine/stats/latency-events.ts';
import { describeDiskWaits } from '../../engine/stats/slow-disk.ts';
import type { DiskWaitStats } from '../../storage/journal/disk-waits.ts';

const GRAPH_COLUMNS = 80;
/** The characters that draw the top of a column at three heights within one text line, lowest first. */
const MARKS = ['_', 'o', '#'];
const GRAPH_LINES = 4;

/** Formats an age like 12s, 3m, 2h or 1d. */
function age(seconds: number): string {
  if (seconds < 60) return `${Math.max(0, seconds)}s`;
  if (seconds < 3600) return `${Math.floor(seconds / 60)}m`;
  if (seconds < 86_400) return `${Math.floor(seconds / 3600)}h`;
  return `${Math.floor(seconds / 86_400)}d`;
}

/** Draws one column per sample, the newest on the right. The age of each sample is below it, written vertically. */
export function latencyGraphText(series: LatencySeries, nowMs: number): string {
  const samples = series.samples.slice(-GRAPH_COLUMNS);
  const values = samples.map(({ latencyMs }) => latencyMs);
  const high = Math.max(...values);
  const low = Math.min(...values);
  const steps = GRAPH_LINES * MARKS.length;
  const heights = values.map((ms) => (high === low ? 1 : 1 + Math.round(((ms - low) / (high - low)) * (steps - 1))));
  let text = `${series.event} - high ${high} ms, low ${low} ms (all time high ${series.highestMs} ms)\n`;
  text += `${'-'.repeat(GRAPH_COLUMNS)}\n`;
  for (let line = GRAPH_LINES - 1; line >= 0; line--) {
    const marks = heights.map((height) => {
      const inLine = Math.min(height - line * MARKS.length, MARKS.length);
      if (inLine <= 0) return ' ';
      return height > (line + 1) * MARKS.length ? '|' : MARKS[inLine - 1];
    });
    if (marks.some((mark) => mark !== ' ')) text += `${marks.join('')}\n`;
  }
  const ages = samples.map(({ unixSeconds }) => age(Math.floor(nowMs / 1000) - unixSeconds));
  text += '\n';
  for (let i = 0; ages.some((one) => i < one.length); i++) text += `${ages.map((one) => one[i] ?? ' ').join('')}\n`;
  return text;
}

const ADVICE: Record<LatencyEvent, string> = {
  command:
    'Run SLOWLOG GET to find the slow commands; lower slowlog-log-slower-than if they are not listed. Split commands that process many elements: use SCAN instead of KEYS, UNLINK instead of DEL, and shorter ranges.',
  'fast-command':
    'Commands that are normally fast were slow. Either their values are very large, or this process gets too little CPU time. Check the CPU usage of other processes, and check for swapping.',
  'command-unblocking':
    'Serving blocked clients (BLPOP and similar commands) was slow, because the elements are large or many are popped at once. Pop fewer elements at a time.',
  'expire-cycle': 'Many keys expire at the same time. Add random jitter to their TTLs.',
  'eviction-cycle':
    'Evicting keys at maxmemory was slow. Lower maxmemory-eviction-tenacity or maxmemory-samples, or split very large values.',
  'aof-write': 'Writes to the AOF are blocking because the disk is busy or slow. Reduce disk I/O from other programs.',
  'aof-fsync-always':
    'AOF fsync is slow, and with appendfsync always, replies wait for it. Use a faster disk, or appendfsync everysec.',
  'aof-write-pending-fsync':
    'AOF fsync is more than two seconds behind, so writes are delayed. Use a faster disk, or set aof-strict-everysec no if losing more data in a power failure is acceptable.',
  'aof-rename':
    'Replacing the AOF files during a rewrite is slow. Use a faster disk, or raise auto-aof-rewrite-min-size to rewrite less often.',
  'log-fsync': 'Writing and syncing the consensus log is slow, and commits wait for it. Use a faster disk.',
  'admin-fsync':
    'Syncing files for a save or a configuration change is slow. Use a faster disk, and BGSAVE instead of SAVE.',
  'active-defrag-cycle':
    'Defragmentation runs for only a millisecond at a time, so this process probably got too little CPU time. Check for swapping, or lower active-defrag-cycle-max.',
};

function mean(values: readonly number[]): number {
  return values.reduce((sum, value) => sum + value, 0) / values.length;
}

/** Describes one event in a sentence. */
function stats({ event, samples, highestMs }: LatencySeries, nowMs: number): string {
  const values = samples.map(({ latencyMs }) => latencyMs);
  const average = mean(values);
  const deviation = mean(values.map((ms) => Math.abs(ms - average)));
  const seconds = Math.max(1, Math.floor(nowMs / 1000) - samples[0].unixSeconds);
  const every = (seconds / samples.length).toFixed(2);
  return `${event}: ${samples.length} spikes, one every ${every} seconds; mean ${Math.round(average)} ms, mean deviation ${Math.round(deviation)} ms, worst ever ${highestMs} ms.`;
}

/** Returns the report section on slow disk operations, or '' if there were none. */
function diskReport(waits: readonly DiskWaitStats[]): string {
  const slow = waits.filter(({ slowWaits, isSlow }) => isSlow || slowWaits > 0);
  if (slow.length === 0) return '';
  const title = slow.some(({ isSlow }) => isSlow) ? 'The disk is slow now' : 'The disk has been slow at times';
  const lines = slow.map((one) => `- ${one.cause}: ${describeDiskWaits(one)}`);
  const advice =
    'Look for other programs that use the disk, or use a faster one. CONFIG RESETSTAT clears these counts.';
  return `${title}:\n\n${lines.join('\n')}\n\n${advice}\n\n`;
}

/**
 * Returns the text of LATENCY DOCTOR: statistics and advice for each event, or why there are no events. A slow disk is
 * reported at any latency-monitor-threshold, because the default of 0 records no events.
 */
export function latencyReport(
  events: readonly LatencySeries[],
  waits: readonly DiskWaitStats[],
  settings: SettingsStore,
  nowMs: number,
): string {
  const threshold = settings.number('latency-monitor-threshold');
  const disk = diskReport(waits);
  if (events.length === 0) {
    if (threshold === 0)
      return `${disk}Latency monitoring is off. CONFIG SET latency-monitor-threshold <milliseconds> turns it on.\n`;
    return disk || `No event has taken ${threshold} ms or longer. No latency problem was found.\n`;
  }
  const lines = events.map((series, i) => `${i + 1}. ${stats(series, nowMs)}`);
  const advice = events.map(({ event }) => `- ${event}: ${ADVICE[event]}`);
  return `${disk}Latency spikes by event:\n\n${lines.join('\n')}\n\nAdvice:\n\n${advice.join('\n')}\n`;
}
