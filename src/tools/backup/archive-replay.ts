/** Loads the state that an archive has for a time: a snapshot, and the stream of the same timeline up to that time. */
import { COMMANDS } from '../../features/list.ts';
import { RecordLoad } from '../../server/persistence/loading/redis-records.ts';
import { DamageError, UnknownDataError } from '../../storage/files/damage.ts';
import { OfflineData } from '../check/offline-data.ts';
import { BackupError } from '../transfer/sync-link.ts';
import { showProgress } from '../tune/tune-screen.ts';
import {
  type ArchiveFile,
  batchesOf,
  filesOf,
  readTimelineStart,
  type Timeline,
  type TimelineStart,
  timelinesOf,
  timeText,
} from './archive-files.ts';
import {
  damageAtEnd,
  damageText,
  type Flush,
  MAX_LAG_MS,
  orDamage,
  successorOf,
  surveyTimeline,
} from './archive-survey.ts';
import type { Batch } from './segment-file.ts';
import { forEachRecord } from './stream-batches.ts';

const DEFAULT_DATABASES = 16;
const NO_LIMIT = Number.POSITIVE_INFINITY;

/** Data that is ready to be written, and sentences that tell the operator which state it is. */
export interface Recovered {
  readonly data: OfflineData;
  readonly notes: readonly string[];
}

/** A restore uses nothing that was received after `ms`, or that lies after the replication offset `offset`. */
interface Limit {
  readonly timeline: Timeline;
  readonly ms: number;
  readonly offset: number;
}

/**
 * Loads the state at `untilMs`, or else before the last `flushes` flushes until then. `databases` overrides the
 * source's setting. Throws BackupError, and the errors of loading.
 */
export function replayArchive(archive: string, untilMs: number, flushes: number, databases: number | null): Recovered {
  const all = timelinesOf(archive);
  const flush = flushes === 0 ? null : findFlush(all, untilMs, flushes);
  const limit = flush ?? { timeline: timelineAt(all, untilMs), ms: untilMs, offset: NO_LIMIT };
  const replay = new ArchiveReplay(all, limit, databases);
  replay.run();
  const { data, notes, reachedMs } = replay;
  if (flush !== null)
    return { data, notes: [`This is the state before ${flush.text} at ${timeText(flush.ms)}.`, ...notes] };
  if (reachedMs === 0)
    return { data, notes: ['WARNING: The archive has a gap of unknown length: no master has confirmed it.', ...notes] };
  const isGap = Number.isFinite(untilMs) && untilMs - reachedMs > MAX_LAG_MS;
  if (isGap)
    notes.unshift(
      `WARNING: The archive has a gap: writes between ${timeText(reachedMs)} and ${timeText(untilMs)} may be missing.`,
    );
  return { data, notes: [`The data has all writes until ${timeText(Math.min(reachedMs, untilMs))}.`, ...notes] };
}

/** Searches only one timeline, because the flush that the operator means may lie in the gap before that timeline. */
function findFlush(all: readonly Timeline[], untilMs: number, count: number): Flush {
  const timeline = timelineAt(all, untilMs);
  let left = count;
  for (const { ms, text, flush, isDamage } of surveyTimeline(all, timeline).toReversed()) {
    if (ms > untilMs) continue;
    if (isDamage)
      throw new BackupError(`${text} It may hide a flush. Choose a time before ${timeText(ms)} with --until.`);
    if (flush !== undefined && --left === 0) return flush;
  }
  const found = `Timeline ${timeline.number} has ${left === count ? 'no' : `only ${count - left}`} FLUSHALL or FLUSHDB.`;
  if (timeline === all[0]) throw new BackupError(found);
  const before = timeText(readTimelineStart(timeline).ms - 1);
  throw new BackupError(
    `${found} The flush may lie in the gap before it. See --list. The state before the gap is --until ${before}.`,
  );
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

function tooEarlyError(timeline: Timeline): BackupError {
  const [first] = filesOf(timeline, 'snapshot');
  if (first === undefined) return new BackupError(`${timeline.path} has no snapshot. No earlier time can be restored.`);
  return new BackupError(`The first time that can be restored is ${timeText(first.ms)}.`);
}

class ArchiveReplay {
  data!: OfflineData;
  readonly notes: string[] = [];
  /** The data has all writes before this time, in Unix ms. 0 if there is no such proof. */
  reachedMs = 0;
  private readonly all: readonly Timeline[];
  private readonly limit: Limit;
  private readonly start: TimelineStart;
  private readonly databases: number;
  /** The replication offset of the data, and the time by which the archiver had that much. */
  private offset = 0;
  private receivedMs = 0;
  /** When the batch that is being applied was received. A record without a time of its own gets this one. */
  private batchMs = 0;
  private load: { path: string; records: RecordLoad } | null = null;

  constructor(all: readonly Timeline[], limit: Limit, databases: number | null) {
    this.all = all;
    this.limit = limit;
    this.start = readTimelineStart(limit.timeline);
    this.databases = databases ?? this.start.databases ?? DEFAULT_DATABASES;
  }

  run(): void {
    const { timeline, ms } = this.limit;
    const snapshots = filesOf(timeline, 'snapshot');
    this.loadSnapshot(snapshots);
    const next = successorOf(this.all, timeline);
    const isAtEnd = orDamage(() => this.applyStream());
    const damage = isAtEnd === true ? damageAtEnd(timeline, snapshots, this.offset, next) : isAtEnd;
    // A batch that cannot be applied may have changed the data already.
    const isNeeded = ms > this.receivedMs || Number.isFinite(this.limit.offset) || damage instanceof UnknownDataError;
    if (damage instanceof DamageError && isNeeded) throw lostError(damage, this.receivedMs);
    if (!(next instanceof DamageError) && this.offset > (next?.discardedFrom ?? NO_LIMIT))
      this.notes.push('WARNING: The data has writes that a failover discarded later. See --list for their times.');
  }

  /** Loads the newest intact snapshot within the limit. */
  private loadSnapshot(snapshots: readonly ArchiveFile[]): void {
    const { timeline, ms, offset } = this.limit;
    const usable = snapshots.filter((file) => file.ms <= ms && file.offset <= offset);
    if (usable.length === 0 && timeline === this.all[0]) throw tooEarlyError(timeline);
    let damage = new DamageError(timeline.path, 0, 'its first snapshot is missing');
    for (const snapshot of usable.toReversed()) {
      const failure = orDamage(() => this.loadRdb(snapshot));
      if (!(failure instanceof DamageError)) return;
      if (failure instanceof UnknownDataError)
        throw lostError(failure, snapshot === snapshots[0] ? null : snapshot.ms - 1);
      damage = failure;
      this.notes.push(`WARNING: An older snapshot was used, because of ${damageText(damage)}`);
    }
    throw lostError(damage, timeline === this.all[0] ? null : this.start.previous?.ms || this.start.ms - 1);
  }

  private loadRdb({ path, offset, ms }: ArchiveFile): void {
    showProgress(`Loading ${path}`);
    this.data = new OfflineData({ shards: 1 }, this.databases);
    const { modules } = this.data.loadRdb(path, { first: 0, end: 1 });
    if (modules.length > 0)
      this.notes.push(`WARNING: The auxiliary data of these modules is lost: ${modules.join(', ')}.`);
    this.offset = offset;
    this.receivedMs = ms;
  }

  /** Applies the batches within the limit. Returns true if the timeline has no further batch. */
  private applyStream(): boolean {
    const { timeline, ms, offset } = this.limit;
    for (const batch of batchesOf(timeline, this.offset)) {
      const end = batch.start.offset + batch.bytes.length;
      // The data contains everything before the batch, so the batch's probe is valid even if the batch is not applied.
      this.reachedMs = Math.max(this.reachedMs, batch.completeMs);
      if (end > this.offset && (batch.receivedMs > ms || end > offset)) return false;
      if (end > this.offset) this.apply(batch);
      this.offset = Math.max(this.offset, end);
      this.receivedMs = Math.max(this.receivedMs, batch.receivedMs);
      if (this.reachedMs >= ms && batch.receivedMs > ms) return false;
    }
    return true;
  }

  private apply(batch: Batch): void {
    if (this.load?.path !== batch.path) {
      showProgress(`Applying the writes of ${timeText(batch.receivedMs)}`);
      this.load = { path: batch.path, records: this.recordLoadFor(batch) };
    }
    const { records } = this.load;
    this.batchMs = batch.receivedMs;
    forEachRecord(batch, this.offset, (db, args, at) => {
      if (!records.apply(db, args, at)) throw new Error('a latch of the offline data is busy');
    });
    records.leftOut.delete('replconf');
    const [skipped] = records.leftOut;
    if (skipped !== undefined)
      throw new UnknownDataError(batch.path, batch.fileOffset, `${skipped} cannot be applied`, '');
  }

  private recordLoadFor({ path, start }: Batch): RecordLoad {
    const { access, executor } = this.data;
    const makeScripts = (): never => {
      throw new BackupError(`${path} contains a script. Only the streams of Redis 7 and later can be restored.`);
    };
    const nowMs = (): number => this.batchMs;
    const deps = { commands: COMMANDS, access, executor, makeScripts, nowMs, applied() {}, warn() {} };
    const request = { path, failureStops: true, isForeign: start.redisVersion > 0, redisVersion: start.redisVersion };
    return new RecordLoad(request, { ...deps, unknownTypes: { skipsRecord: () => false } });
  }
}

function lostError(damage: DamageError, lastMs: number | null): BackupError {
  const advice = /database|DB index/.test(damage.errorText) ? " Specify the source's setting with --databases." : '';
  const last =
    lastMs === null
      ? 'No earlier time can be restored.'
      : `The last time before it that can be restored is ${timeText(lastMs)}.`;
  return new BackupError(`${damageText(damage)}${advice} ${last}`);
}
