/**
 * Finds the state of an archive that the operator means, and loads it. If that is in doubt, it loads nothing, and gives
 * the command for each candidate.
 */
import { DamageError } from '../../storage/files/damage.ts';
import type { OfflineData } from '../check/offline-data.ts';
import { counted } from '../migrate/migrate-screen.ts';
import { BackupError } from '../transfer/sync-link.ts';
import { readTimelineStart, type Timeline, timeText } from './archive-files.ts';
import { type Archive, ArchiveReplay, countKeys, NO_LIMIT, tooEarlyError } from './archive-replay.ts';
import { damageText, type Flush, MAX_LAG_MS, orDamage, surveyTimeline } from './archive-survey.ts';
import type { StateChoice } from './restore-options.ts';
import { breakBefore, breakText, isFarFewer, type TimelineBreak } from './timeline-breaks.ts';

const SAME_ACCIDENT_MS = 3_600_000;

/** Data that is ready to be written, and sentences that tell the operator which state it is. */
export interface Recovered {
  readonly data: OfflineData;
  readonly notes: readonly string[];
}

/** Throws BackupError, and the errors of loading. */
export function replayArchive(archive: Archive, choice: StateChoice): Recovered {
  const { untilMs, flushes } = choice;
  const isPinned = choice.timeline !== null;
  const latest = isPinned ? timelineNumbered(archive, choice.timeline) : timelineAt(archive.timelines, untilMs);
  const { flush, crossed } = flushes === 0 ? { flush: null, crossed: [] } : findFlush(archive, latest, choice);
  const limit = flush ?? { timeline: latest, ms: untilMs, offset: NO_LIMIT };
  const { timeline } = limit;
  const checked = isPinned ? [timeline] : archive.timelines.filter(({ number }) => number <= timeline.number);
  const breaks = checked.flatMap((one) => breakBefore(archive, one) ?? []);
  const replay = new ArchiveReplay(archive, limit);
  replay.run();
  const { data } = replay;
  const keys = countKeys(data);
  if (flush !== null) refuseOlderFlush(archive, flush, keys, crossed);
  if (flush !== null && keys === 0)
    throw new BackupError(
      `There were no keys before ${flush.text} at ${timeText(flush.ms)}. To go back one more flush:\n` +
        `  ${archive.commandFor({ ...choice, flushes: flushes + 1 })}`,
    );
  if (!isPinned) refuseLoss(archive, { ...choice, timeline: latest.number }, keys, breaks);
  const state =
    flush === null
      ? completeness(archive, replay, untilMs)
      : [`This is the state before ${flush.text} at ${timeText(flush.ms)}.`];
  const warnings = [...breaks, ...crossed].map((one) => `WARNING: ${breakText(archive, one)}`);
  const gaps = gapNotes(archive, timeline, latest, breaks);
  return { data, notes: [...warnings, ...state, ...replay.notes, ...gaps] };
}

/** Throws if the `keys` of the state `choice` are far fewer than the source had before a break or a flush. */
function refuseLoss(archive: Archive, choice: StateChoice, keys: number, breaks: readonly TimelineBreak[]): void {
  const anyway = `Nothing was restored. To restore the later state, with ${counted(keys, 'keys')}:\n  ${archive.commandFor(choice)}`;
  // The newest loss comes first. An older one is left out if the source had its keys back before a newer one.
  const losses: TimelineBreak[] = [];
  for (const one of breaks.toReversed())
    if (isFarFewer(losses.at(-1)?.keysBefore ?? keys, one.keysBefore)) losses.push(one);
  if (losses.length > 0) throw new BackupError([...losses.map((one) => breakText(archive, one)), anyway].join('\n'));
  if (keys > 0) return;
  const flush = archive.timelines
    .filter(({ number }) => number <= choice.timeline!)
    .flatMap((timeline) => surveyTimeline(archive, timeline))
    .findLast(({ ms, flush }) => flush !== undefined && ms <= choice.untilMs);
  if (flush === undefined) return;
  const command = archive.commandFor({ untilMs: choice.untilMs, flushes: 1 });
  throw new BackupError(
    `The source had no keys left after ${flush.text} at ${timeText(flush.ms)}. To restore the state before it:\n  ${command}\n${anyway}`,
  );
}

/** Says up to which time the data has all writes. */
function completeness(archive: Archive, { reachedMs, receivedMs, isAtEnd, limit }: ArchiveReplay, untilMs: number) {
  if (reachedMs === 0) return ['WARNING: The archive has a gap of unknown length: no master has confirmed it.'];
  const { timeline } = limit;
  const endsEarly = isAtEnd && timeline === archive.timelines.at(-1) && untilMs > receivedMs;
  const wantedMs = endsEarly || !Number.isFinite(untilMs) ? receivedMs : untilMs;
  const scope = timeline === archive.timelines[0] ? 'The data' : `Within timeline ${timeline.number}, the data`;
  const notes = [`${scope} has all writes until ${timeText(Math.min(reachedMs, untilMs))}.`];
  if (wantedMs - reachedMs > MAX_LAG_MS)
    notes.push(
      `WARNING: The archive has a gap: writes between ${timeText(reachedMs)} and ${timeText(wantedMs)} may be missing.`,
    );
  if (endsEarly && Number.isFinite(untilMs))
    notes.push(`The archive ends at ${timeText(receivedMs)}, before the requested time.`);
  return notes;
}

/** Names the gaps next to the restored timeline, because the archive cannot show what the source did in them. */
function gapNotes(archive: Archive, timeline: Timeline, latest: Timeline, breaks: readonly TimelineBreak[]): string[] {
  if (timeline !== latest)
    return [`That flush is in timeline ${timeline.number}. A flush in a gap after that timeline cannot be seen.`];
  const earlier = archive.timelines[archive.timelines.indexOf(timeline) - 1];
  if (earlier === undefined || breaks.at(-1)?.later === timeline) return [];
  const began = `Timeline ${timeline.number} began at ${timeText(readTimelineStart(timeline).ms)}, after a gap.`;
  return [`${began} The state before the gap is --timeline ${earlier.number}.`];
}

/** Searches `latest` and the timelines before it. Also returns the breaks after the flush, the newest first. */
function findFlush(archive: Archive, latest: Timeline, { untilMs, flushes }: StateChoice) {
  let left = flushes;
  const crossed: TimelineBreak[] = [];
  for (const timeline of archive.timelines.filter(({ number }) => number <= latest.number).reverse()) {
    for (const { ms, text, flush, mayHideFlush } of surveyTimeline(archive, timeline).toReversed()) {
      if (ms > untilMs) continue;
      if (mayHideFlush && crossed.length > 0) throw gapError(archive, crossed[0], null);
      if (mayHideFlush)
        throw new BackupError(`${text} It may hide a flush. Choose a time before ${timeText(ms)} with --until.`);
      if (flush !== undefined && --left === 0) return { flush, crossed };
    }
    const found = breakBefore(archive, timeline);
    if (found !== null) crossed.push(found);
  }
  if (crossed.length > 0) throw gapError(archive, crossed[0], null);
  const found = left === flushes ? 'no' : `only ${flushes - left}`;
  throw new BackupError(`The archive has ${found} FLUSHALL or FLUSHDB. See --list, or --history with a lost key.`);
}

/**
 * Throws if a break after `flush` may be the loss that the operator means. The source had `keys` before the flush. A
 * break is no rival if it has only lost the few writes that followed the flush, as a crash or a failover can.
 */
function refuseOlderFlush(archive: Archive, flush: Flush, keys: number, crossed: readonly TimelineBreak[]): void {
  const rival = crossed.find((one) => !isFarFewer(one.keysBefore, keys) || one.endMs - flush.ms > SAME_ACCIDENT_MS);
  if (rival !== undefined) throw gapError(archive, rival, flush);
}

function gapError(archive: Archive, found: TimelineBreak, flush: Flush | null): BackupError {
  const text = `${breakText(archive, found)}\nThe flush may lie in that gap, so nothing was restored.`;
  if (flush === null) return new BackupError(text);
  const command = archive.commandFor({ timeline: flush.timeline.number, untilMs: flush.ms, flushes: 1 });
  return new BackupError(`${text} To restore the state before ${flush.text} at ${timeText(flush.ms)}:\n  ${command}`);
}

/** Throws BackupError if the archive has no such timeline. */
export function timelineNumbered({ timelines }: Archive, wanted: number): Timeline {
  const timeline = timelines.find(({ number }) => number === wanted);
  if (timeline === undefined) throw new BackupError(`The archive has no timeline ${wanted}. See --list.`);
  return timeline;
}

/** Returns the newest readable timeline that began by `ms`. */
function timelineAt(all: readonly Timeline[], ms: number): Timeline {
  const starts = all.map((timeline) => orDamage(() => readTimelineStart(timeline)));
  const index = starts.findLastIndex((start) => !(start instanceof DamageError) && start.ms <= ms);
  if (index >= 0) return all[index];
  if (starts[0] instanceof DamageError)
    throw new BackupError(`${damageText(starts[0])} No earlier time can be restored.`);
  throw tooEarlyError(all[0]);
}
