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
    'Look at SLOWLOG GET for the commands; set slowlog-log-slower-than low enough to see them. Commands over many elements can be split: SCAN instead of KEYS, UNLINK instead of DEL, shorter ranges.',
  'fast-command':
    'Commands that should be quick were slow: very long values, or a machine that gives this process too little time. Compare with the times of other processes, and look for swapping.',
  'command-unblocking':
    'Serving clients of blocking commands (such as BLPOP) took long: long elements, or many at once. Pop fewer of them at a time.',
  'expire-cycle': 'Many keys expire at the same moment. Add a random part to their time to live.',
  'eviction-cycle':
    'Evicting keys at maxmemory took long. Lower maxmemory-eviction-tenacity or maxmemory-samples, or split very large values.',
  'aof-write': 'Writing to the journal files blocks: the disk is busy or slow. Other programs should leave it alone.',
  'aof-fsync-always':
    'Syncing the journal takes long, and with appendfsync always replies wait for it. Use a faster disk, or appendfsync everysec.',
  'aof-write-pending-fsync':
    'Syncs are more than two seconds behind, so writes wait. Use a faster disk, or aof-strict-everysec no if a power failure may lose more.',
  'aof-rename':
    'Replacing the journal files in a rewrite takes long. Use a faster disk, or raise auto-aof-rewrite-min-size to rewrite less often.',
  'log-fsync': 'Writing and syncing the consensus log takes long, and commits wait for it. Use a faster disk.',
  'admin-fsync':
    'Syncing files for a save or a configuration change takes long. Use a faster disk, and BGSAVE instead of SAVE.',
  'active-defrag-cycle':
    'Defragmentation works for a millisecond at a time, so the machine probably gave this process too little time. Look for swapping, or lower active-defrag-cycle-max.',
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
  return `${disk}Spikes of latency, by kind of event:\n\n${lines.join('\n')}\n\nAdvice:\n\n${advice.join('\n')}\n`;
}
