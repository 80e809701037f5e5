/** Loads the state that an archive has for a time: a snapshot, and the stream of the same timeline up to that time. */
import type { Platform } from '../../env/host.ts';
import { Args } from '../../resp/args.ts';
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
  timeText,
} from './archive-files.ts';
import { damageAtEnd, damageText, orDamage, successorOf } from './archive-survey.ts';
import type { RestoreOptions } from './restore-options.ts';
import type { Batch } from './segment-file.ts';
import { forEachRecord, obstacleIn, type StreamRecord } from './stream-records.ts';

const DEFAULT_DATABASES = 16;
export const NO_LIMIT = Number.POSITIVE_INFINITY;
const BLOCKS_PER_STEP = 4096;

/** An archive, and what the command line says about its source. */
export interface Archive extends Pick<RestoreOptions, 'commands' | 'databases' | 'compresses' | 'commandFor'> {
  readonly host: Platform;
  readonly timelines: readonly Timeline[];
  /** Empty data that the next replay can use, so that several replays need no more memory than one. */
  spare?: OfflineData;
}

/** A restore uses nothing that was received after `ms`, or that lies after the replication offset `offset`. */
interface Limit {
  readonly timeline: Timeline;
  readonly ms: number;
  readonly offset: number;
}

/** Counts the keys of all databases, or only those that have not expired at the Unix time `aliveMs`. */
export function countKeys({ access }: OfflineData, aliveMs?: number): number {
  let keys = 0;
  for (const ks of access.spaces)
    for (const db of ks.openDatabases)
      if (aliveMs === undefined) keys += ks.count(db);
      else ks.forEach(db, (entry) => (keys += Math.sign(ks.unexpiredParts(entry, aliveMs))));
  return keys;
}

/** Returns the error for a time before the first snapshot of a timeline. */
export function tooEarlyError(timeline: Timeline): BackupError {
  const [first] = filesOf(timeline, 'snapshot');
  if (first === undefined) return new BackupError(`${timeline.path} has no snapshot. No earlier time can be restored.`);
  return new BackupError(`The first time that can be restored is ${timeText(first.ms)}.`);
}

/** Call `run`, or `loadRdb` and then `applyStream`. The constructor throws DamageError. */
export class ArchiveReplay {
  data!: OfflineData;
  readonly notes: string[] = [];
  /** The data has all writes before this time, in Unix ms. 0 if there is no such proof. */
  reachedMs = 0;
  /** The replication offset of the data, and the time by which the archiver had that much. */
  offset = 0;
  receivedMs = 0;
  /** True if the timeline has no further batch. */
  isAtEnd = false;
  /** Called after each record, with the time of its receipt. */
  observer: ((record: Readonly<StreamRecord>, receivedMs: number) => void) | null = null;
  readonly limit: Limit;
  private readonly archive: Archive;
  private readonly start: TimelineStart;
  private readonly databases: number;
  /** They are listed before the stream is read, because an archiver may be adding both. */
  private readonly snapshots: readonly ArchiveFile[];
  /** When the batch that is being applied was received. A record without a time of its own gets this one. */
  private batchMs = 0;
  /** When the batch that could not be applied was received. Earlier batches can have the same time. */
  private failedMs = NO_LIMIT;
  private load: { path: string; records: RecordLoad } | null = null;

  constructor(archive: Archive, limit: Limit) {
    this.archive = archive;
    this.limit = limit;
    this.start = readTimelineStart(limit.timeline);
    this.databases = archive.databases ?? this.start.databases ?? DEFAULT_DATABASES;
    this.snapshots = filesOf(limit.timeline, 'snapshot');
  }

  /** Loads the state at the limit. Throws BackupError, and the errors of loading. */
  run(): void {
    const { timeline, ms } = this.limit;
    this.loadSnapshot();
    const damage = this.applyStream();
    // A batch that cannot be applied may have changed the data already.
    const isNeeded = ms > this.receivedMs || Number.isFinite(this.limit.offset) || damage instanceof UnknownDataError;
    if (damage !== null && isNeeded) throw lostError(damage, Math.min(this.receivedMs, this.failedMs - 1));
    const next = successorOf(this.archive.timelines, timeline);
    if (!(next instanceof DamageError) && this.offset > (next?.discardedFrom ?? NO_LIMIT))
      this.notes.push('WARNING: The data has writes that a failover discarded later. See --list for their times.');
  }

  /** Empties the data, and leaves it to the next replay. */
  release(): void {
    const records = this.recordLoadFor(this.limit.timeline.path, 0);
    for (const words of [['FLUSHALL'], ['FUNCTION', 'FLUSH']]) records.apply(0, Args.ofList(words), 0);
    while (this.data.access.spaces[0].freeDropped(BLOCKS_PER_STEP));
    this.archive.spare = this.data;
  }

  /** Loads the newest intact snapshot within the limit. */
  private loadSnapshot(): void {
    const { snapshots } = this;
    const { timeline, ms, offset } = this.limit;
    const isOldest = timeline === this.archive.timelines[0];
    const usable = snapshots.filter((file) => file.ms <= ms && file.offset <= offset);
    if (usable.length === 0 && (isOldest || ms < this.start.ms)) throw tooEarlyError(timeline);
    let damage = new DamageError(timeline.path, 0, 'its first snapshot is missing');
    for (const snapshot of usable.toReversed()) {
      const failure = orDamage(() => this.loadRdb(snapshot));
      if (!(failure instanceof DamageError)) return;
      if (failure instanceof UnknownDataError)
        throw lostError(failure, snapshot === snapshots[0] ? null : snapshot.ms - 1);
      damage = failure;
      this.notes.push(`WARNING: An older snapshot was used, because of ${damageText(damage)}`);
    }
    throw lostError(damage, isOldest ? null : this.start.previous?.ms || this.start.ms - 1);
  }

  /** Throws DamageError, and the errors of loading. */
  loadRdb({ path, offset, ms }: ArchiveFile): void {
    showProgress(`Loading ${path}`);
    const { spare } = this.archive;
    this.archive.spare = undefined;
    const fits = spare?.access.spaces[0].databases === this.databases;
    this.data = fits
      ? spare
      : new OfflineData({ shards: 1 }, this.databases, this.archive.compresses, this.archive.host);
    const { modules } = this.data.loadRdb(path, { first: 0, end: 1 });
    if (modules.length > 0)
      this.notes.push(`WARNING: The auxiliary data of these modules is lost: ${modules.join(', ')}.`);
    this.offset = offset;
    this.receivedMs = ms;
  }

  /** Applies the batches within the limit. Returns the damage that has stopped it, or null. */
  applyStream(): DamageError | null {
    const { timeline } = this.limit;
    const next = successorOf(this.archive.timelines, timeline);
    const isAtEnd = orDamage(() => this.applyBatches());
    if (isAtEnd instanceof DamageError) return isAtEnd;
    this.isAtEnd = isAtEnd;
    return isAtEnd ? damageAtEnd(timeline, this.snapshots, this.offset, next) : null;
  }

  /** Returns true if the timeline has no further batch. */
  private applyBatches(): boolean {
    const { timeline, ms, offset } = this.limit;
    for (const batch of batchesOf(timeline, this.offset)) {
      const end = batch.start.offset + batch.bytes.length;
      // The data contains everything before the batch, so the batch's probe is valid even if the batch is not applied.
      this.reachedMs = Math.max(this.reachedMs, batch.completeMs);
      if (end > this.offset && batch.receivedMs > ms) return false;
      if (end > this.offset) this.apply(batch);
      if (end > offset) {
        this.offset = offset;
        return false;
      }
      this.offset = Math.max(this.offset, end);
      this.receivedMs = Math.max(this.receivedMs, batch.receivedMs);
      if (this.reachedMs >= ms && batch.receivedMs > ms) return false;
    }
    return true;
  }

  private apply(batch: Batch): void {
    if (this.load?.path !== batch.path) {
      showProgress(`Applying the writes of ${timeText(batch.receivedMs)}`);
      this.load = { path: batch.path, records: this.recordLoadFor(batch.path, batch.start.redisVersion) };
    }
    const { records } = this.load;
    this.batchMs = batch.receivedMs;
    this.failedMs = batch.receivedMs;
    forEachRecord(batch, this.archive.commands, this.offset, (record) => {
      const { command, db, args, fileOffset } = record;
      if (record.offset >= this.limit.offset) return;
      const obstacle = obstacleIn(command, args);
      if (obstacle !== null) throw new UnknownDataError(batch.path, fileOffset, obstacle, '');
      if (!records.apply(db, args, fileOffset)) throw new Error('a latch of the offline data is busy');
      this.observer?.(record, batch.receivedMs);
    });
    this.failedMs = NO_LIMIT;
  }

  private recordLoadFor(path: string, redisVersion: number): RecordLoad {
    const { access, executor } = this.data;
    const makeScripts = (): never => {
      throw new Error('obstacleIn has missed a script');
    };
    const nowMs = (): number => this.batchMs;
    const deps = { commands: this.archive.commands, access, executor, makeScripts, nowMs, applied() {}, warn() {} };
    const request = { path, failureStops: true, isForeign: redisVersion > 0, redisVersion };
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
