/** `skein restore --list`. */
import { timeText } from './archive-files.ts';
import type { Archive } from './archive-replay.ts';
import { surveyTimeline } from './archive-survey.ts';
import { breakBefore, breakText } from './timeline-breaks.ts';

/** Returns the lines of the list, and whether all files are intact and all records can be restored. */
export function listArchive(archive: Archive): { lines: string[]; isIntact: boolean } {
  const lines: string[] = [];
  let isIntact = true;
  for (const timeline of archive.timelines) {
    const events = surveyTimeline(archive, timeline);
    const found = breakBefore(archive, timeline);
    if (lines.length > 0) lines.push('Gap, until the next full synchronization');
    if (found !== null) lines.push(`WARNING: ${breakText(archive, found)}`);
    lines.push(`Timeline ${timeline.number}: ${timeText(events[0].ms)} to ${timeText(events.at(-1)!.ms)}`);
    for (const { ms, text } of events) lines.push(`  ${timeText(ms)}  ${text}`);
    isIntact &&= !events.some(({ stopsRestore }) => stopsRestore);
  }
  return { lines, isIntact };
}
