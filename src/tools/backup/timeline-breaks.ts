/**
 * A *break* is a timeline that begins with far fewer keys than the one before it ended with, as after a lost volume or
 * a flush in the gap. Replication ids cannot show that, because a crash or an election also changes them.
 */
import { DamageError } from '../../storage/files/damage.ts';
import { counted } from '../migrate/migrate-screen.ts';
import { weighSnapshot } from '../transfer/snapshot-weight.ts';
import { BackupError } from '../transfer/sync-link.ts';
import { filesOf, readTimelineStart, type Timeline, timeText } from './archive-files.ts';
import { type Archive, ArchiveReplay, countKeys, NO_LIMIT } from './archive-replay.ts';
import { orDamage } from './archive-survey.ts';

export interface TimelineBreak {
  readonly earlier: Timeline;
  readonly later: Timeline;
  /** When the earlier timeline ended and the later one began, in Unix ms. */
  readonly endMs: number;
  readonly startMs: number;
  /** The keys at those times. Keys that expired in the gap do not count. */
  readonly keysBefore: number;
  readonly keysAfter: number;
}

export const isFarFewer = (keys: number, earlierKeys: number): boolean => 2 * keys < earlierKeys;

/**
 * Returns the break at the beginning of `later`, or null. It replays the earlier timeline unless the counts that the
 * archiver has stored exclude a break. Damaged files are no break: a restore that needs them reports them.
 */
export function breakBefore(archive: Archive, later: Timeline): TimelineBreak | null {
  const earlier = archive.timelines[archive.timelines.indexOf(later) - 1];
  const [start, [first]] = [orDamage(() => readTimelineStart(later)), filesOf(later, 'snapshot')];
  if (earlier === undefined || start instanceof DamageError || first === undefined) return null;
  const keysAfter = start.keys ?? weighSnapshot(later.files, first.path, 0).keys;
  if (keysAfter === null || !isFarFewer(keysAfter, start.previous?.maxKeys ?? NO_LIMIT)) return null;
  const replay = orDamage(() => new ArchiveReplay(archive, { timeline: earlier, ms: NO_LIMIT, offset: NO_LIMIT }));
  if (replay instanceof DamageError) return null;
  try {
    replay.run();
  } catch (error) {
    // The keys up to the damage are the best count that there is.
    if (!(error instanceof BackupError)) throw error;
    if (replay.receivedMs === 0) return null;
  }
  const keysBefore = countKeys(replay.data, start.ms);
  replay.release();
  if (!isFarFewer(keysAfter, keysBefore)) return null;
  return { earlier, later, endMs: replay.receivedMs, startMs: start.ms, keysBefore, keysAfter };
}

/** Describes a break, and gives the command for the state before it on a second line. */
export function breakText(archive: Archive, found: TimelineBreak): string {
  const [earlier, later] = [found.earlier.number, found.later.number];
  return (
    `Timeline ${later} does not continue timeline ${earlier}, which ended at ${timeText(found.endMs)} with ` +
    `${counted(found.keysBefore, 'keys')}: it began at ${timeText(found.startMs)} with ${counted(found.keysAfter, 'keys')}. ` +
    `To restore the end of timeline ${earlier}:\n  ${archive.commandFor({ timeline: earlier })}`
  );
}
