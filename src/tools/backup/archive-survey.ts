/** Reads a whole archive without applying it, and describes what can be restored. */
import { runToEnd } from '../../env/pauses.ts';
import { DamageError } from '../../storage/files/damage.ts';
import { checkRdbFile } from '../../storage/files/rdb/rdb-check.ts';
import {
  type ArchiveFile,
  batchesOf,
  filesOf,
  readTimelineStart,
  type Timeline,
  type TimelineStart,
  timeText,
} from './archive-files.ts';
import type { Archive } from './archive-replay.ts';
import { flushText, forEachRecord, obstacleIn, type StreamRecord } from './stream-records.ts';

/** A restore that reaches a time this much before the requested one has met a gap. */
export const MAX_LAG_MS = 1000;
/** The most kinds of records that cannot be restored which are listed for the time after one snapshot. */
export const MAX_OBSTACLES = 20;

export interface Flush {
  readonly timeline: Timeline;
  /** The replication offset before the transaction with the flush. */
  readonly offset: number;
  readonly ms: number;
  /** The command, such as "FLUSHDB of database 3". */
  readonly text: string;
}

/** A time that the operator should know. */
export interface ArchiveEvent {
  readonly ms: number;
  readonly text: string;
  /** True for damage, and for a record that cannot be restored. */
  readonly stopsRestore?: boolean;
  readonly mayHideFlush?: boolean;
  readonly flush?: Flush;
}

/** Returns a sentence about a damaged or missing file. */
export function damageText({ path, offset, errorText }: DamageError): string {
  return `${path}${offset > 0 ? `, byte ${offset}` : ''}: ${errorText}.`;
}

/** Returns the result of `read`, or the DamageError that it throws. */
export function orDamage<Result>(read: () => Result): Result | DamageError {
  try {
    return read();
  } catch (error) {
    if (error instanceof DamageError) return error;
    throw error;
  }
}

/**
 * Returns how the timeline after `timeline` began, null if `timeline` is the newest, or the error if the next timeline
 * is damaged or missing.
 */
export function successorOf(all: readonly Timeline[], timeline: Timeline): TimelineStart | DamageError | null {
  const next = all.find(({ number }) => number > timeline.number);
  if (next === undefined) return null;
  if (next.number > timeline.number + 1) return new DamageError(next.path, 0, 'the timeline before it is missing');
  return orDamage(() => readTimelineStart(next));
}

/**
 * Returns the error if a timeline's stream is missing after the replication offset `end`, which its successor or one of
 * its `snapshots` shows. List the snapshots before reading the stream, because an archiver may be adding both.
 */
export function damageAtEnd(
  timeline: Timeline,
  snapshots: readonly ArchiveFile[],
  end: number,
  next: ReturnType<typeof successorOf>,
): DamageError | null {
  if (next instanceof DamageError) return next;
  const isShort = Math.max(next?.previous?.offset ?? 0, snapshots.at(-1)?.offset ?? 0) > end;
  return isShort ? new DamageError(timeline.path, 0, `the stream from offset ${end} on is missing`) : null;
}

/** Verifies the files of a timeline, and returns its events in the order of their times. */
export function surveyTimeline(archive: Archive, timeline: Timeline): ArchiveEvent[] {
  const start = orDamage(() => readTimelineStart(timeline));
  const snapshots = filesOf(timeline, 'snapshot');
  const damaged = (ms: number, error: DamageError) => ({
    ms,
    text: `DAMAGED: ${damageText(error)}`,
    stopsRestore: true,
    mayHideFlush: true,
  });
  if (start instanceof DamageError) return [damaged(snapshots[0]?.ms ?? 0, start)];
  const events: ArchiveEvent[] = [];
  // Only retention removes a first snapshot, and only from the oldest timeline.
  if (snapshots.length === 0 || (timeline !== archive.timelines[0] && snapshots[0].ms !== start.ms))
    events.push(damaged(start.ms, new DamageError(timeline.path, 0, 'its first snapshot is missing')));
  let surveyedTo = -1;
  for (const snapshot of snapshots) {
    const damage = orDamage(() => runToEnd(checkRdbFile(timeline.files, snapshot.path)));
    events.push(damage instanceof DamageError ? damaged(snapshot.ms, damage) : { ms: snapshot.ms, text: 'snapshot' });
    if (damage instanceof DamageError || snapshot.offset <= surveyedTo) continue;
    const stream = surveyStream(archive, timeline, snapshot, events);
    if (stream.damage !== null) events.push(damaged(stream.ms, stream.damage));
    else events.push({ ms: stream.ms, text: 'end' });
    surveyedTo = stream.isAtEnd ? Number.POSITIVE_INFINITY : stream.offset;
  }
  return events.sort((a, b) => a.ms - b.ms);
}

/** Adds the events of the stream after a snapshot. Returns how far the stream can be read. */
function surveyStream(archive: Archive, timeline: Timeline, from: ArchiveFile, to: ArchiveEvent[]) {
  const snapshots = filesOf(timeline, 'snapshot');
  const next = successorOf(archive.timelines, timeline);
  const surveyRecord = recordSurveyor(timeline, snapshots, to);
  let { offset, ms } = from;
  let discardedFrom = next instanceof DamageError ? null : (next?.discardedFrom ?? null);
  const gaps: [fromMs: number, toMs: number][] = [];
  const damage = orDamage(() => {
    for (const batch of batchesOf(timeline, from.offset)) {
      const { start, bytes, receivedMs, completeMs } = batch;
      if (start.offset < from.offset && start.offset + bytes.length <= from.offset) continue;
      offset = start.offset + bytes.length;
      ms = Math.max(ms, receivedMs);
      const [gap, reachedMs] = [gaps.at(-1), Math.max(completeMs, from.ms)];
      if (receivedMs - reachedMs > MAX_LAG_MS && gap !== undefined && gap[1] >= reachedMs) gap[1] = receivedMs;
      else if (receivedMs - reachedMs > MAX_LAG_MS) gaps.push([reachedMs, receivedMs]);
      if (discardedFrom !== null && offset > discardedFrom) {
        to.push({ ms: receivedMs, text: 'a failover has discarded the writes from here to the end of the timeline' });
        discardedFrom = null;
      }
      forEachRecord(batch, archive.commands, from.offset, (record) => surveyRecord(record, receivedMs));
    }
  });
  for (const [fromMs, toMs] of gaps) to.push({ ms: fromMs, text: `gap until ${timeText(toMs)}` });
  if (damage instanceof DamageError) return { offset, ms, damage, isAtEnd: false };
  return { offset, ms, damage: damageAtEnd(timeline, snapshots, offset, next), isAtEnd: true };
}

/**
 * Returns a function that adds an event for each transaction with a flush, and for the first record of each kind after
 * a snapshot that cannot be restored. It reads the records, because a batch's header does not show a renamed flush.
 */
function recordSurveyor(timeline: Timeline, snapshots: readonly ArchiveFile[], to: ArchiveEvent[]) {
  let flushOffset = -1;
  let next: ArchiveFile | undefined = snapshots[0];
  const reported = new Set<string>();
  return (record: Readonly<StreamRecord>, ms: number): void => {
    const { command, args, offset } = record;
    const text = flushText(record);
    if (text !== null && offset !== flushOffset) to.push({ ms, text, flush: { timeline, offset, ms, text } });
    if (text !== null) flushOffset = offset;
    const obstacle = obstacleIn(command, args);
    if (obstacle === null) return;
    if (next !== undefined && next.offset <= offset) {
      next = snapshots.find((snapshot) => snapshot.offset > offset);
      reported.clear();
    }
    if (reported.has(obstacle) || reported.size === MAX_OBSTACLES) return;
    reported.add(obstacle);
    // A flush has at most one argument, and the commands of modules have a dot in their names.
    const mayHideFlush = command === null && args.count <= 2 && !args.text(0).includes('.');
    const range = `from here to ${next === undefined ? 'the end of the timeline' : 'the next snapshot'}`;
    to.push({ ms, text: `CANNOT BE RESTORED ${range}: ${obstacle}.`, stopsRestore: true, mayHideFlush });
  };
}
