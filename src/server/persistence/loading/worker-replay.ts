/**
 * The worker's side of loading: verifies and replays the journal files of its shards, and loads RDB files. It works in
 * time slices of 5 ms, so the event loop keeps running, clients receive LOADING errors and INFO works. Records are
 * executed like commands, but without a client, the gate or journalling.
 */

import Denque from 'denque';
import type { CommandTable } from '../../../engine/api/command.ts';
import type { Executor } from '../../../engine/dispatch/run/executor.ts';
import { HalfAppliedError } from '../../../engine/dispatch/run/record-applier.ts';
import { StoreFullError } from '../../../engine/scripting/script-runtime.ts';
import type { Host } from '../../../env/host.ts';
import { isAllocationFailure, isSystemError } from '../../../env/thrown.ts';
import { DamageError } from '../../../storage/files/damage.ts';
import { DataSetError } from '../../../storage/files/data-set.ts';
import { isRdbFile } from '../../../storage/files/rdb/rdb-file-reader.ts';
import type { SumShare } from '../../../storage/files/rdb/rdb-input.ts';
import {
  FileTooLargeError,
  type LoadSteps,
  type RdbLoadDeps,
  rdbLoadSteps,
  WAITS,
} from '../../../storage/files/rdb/rdb-load.ts';
import { type FileScanRequest, TruncatedError } from '../../../storage/files/recovery.ts';
import { type ReplayHandler, replaySteps } from '../../../storage/files/replay.ts';
import { scanSteps } from '../../../storage/files/scan.ts';
import { recordLoaded } from '../../../storage/shard/load-progress.ts';
import type { ShardAccess } from '../../../storage/shard/shard-access.ts';
import type { ShardRange } from '../../../storage/shard/shard-range.ts';
import type { ShardHeader } from '../../../storage/shard/shared-memory.ts';
import type { FromWorker, LoadShare, RecordsRequest, ReplayRequest } from '../../threads/thread-messages.ts';
import { JournalRecords } from './journal-records.ts';
import { LoadDelay } from './load-delay.ts';
import { shardsOf } from './load-shares.ts';
import type { RecordedScripts } from './recorded-scripts.ts';
import { loadRecords } from './redis-records.ts';
import type { UnknownTypes } from './unknown-types.ts';

const SLICE_MS = 5;

export interface WorkerLoadDeps {
  host: Host;
  commands: CommandTable;
  access: ShardAccess;
  send: (message: FromWorker) => void;
  /** Terminates the process after an internal error. */
  fail: (error: unknown) => never;
  /** Creates an executor that does not journal and whose clock is at 0. */
  makeExecutor: () => Executor;
  /** Creates a runner for the scripts in a Redis server's AOF. */
  makeScripts: (executor: Executor) => RecordedScripts;
  /**
   * Stores a function library, given its source code as a latin1 string. Throws DamageError if the library has no name.
   */
  library: (code: string) => void;
  /** Returns the setting key-load-delay. */
  delayMicros: () => number;
  unknownTypes: UnknownTypes;
}

/** A generator that loads data step by step. Its return value is the message to send to the acceptor. */
export type LoadJob = LoadSteps<FromWorker>;

/** Runs the load jobs of one worker in order, a slice at a time, and sends each result to the acceptor. */
export class WorkerLoader {
  private readonly deps: WorkerLoadDeps;
  private readonly jobs = new Denque<LoadJob>();
  private readonly delay: LoadDelay;
  /** True while the job at the front of the queue is waiting for more input. */
  private isWaiting = false;

  constructor(deps: WorkerLoadDeps) {
    this.deps = deps;
    this.delay = new LoadDelay(deps.delayMicros);
  }

  /** Verifies the files of a shard, then sends `scanned` or `load-failed`. */
  scan(order: FileScanRequest): void {
    this.begin(this.scanJob(order));
  }

  /** Replays the files of a shard, then sends `replayed` or `load-failed`. */
  replay(request: ReplayRequest): void {
    this.begin(this.replayJob(request));
  }

  /** Loads the worker's shards from an RDB file, then sends `rdb-loaded` or `load-failed`. */
  loadRdb(path: string, keepsExpired: boolean, share: LoadShare, sumShare: SumShare, shards: ShardRange): void {
    this.begin(this.rdbJob(path, keepsExpired ? 0 : this.deps.host.clock.wallMs(), share, sumShare, shards));
  }

  /** Loads all shards from the records of a Redis server, then sends `records-loaded` or `load-failed`. */
  loadRecords(request: RecordsRequest): void {
    this.begin(this.recordsJob(request));
  }

  /** Resumes a job that is waiting for more input. Called when the thread's doorbell rings. */
  wake(): void {
    if (!this.isWaiting) return;
    this.isWaiting = false;
    this.deps.host.soon(this.slice);
  }

  /** Queues a job. It runs after the jobs already queued, and its result is sent to the acceptor. */
  begin(job: LoadJob): void {
    this.jobs.push(job);
    if (this.jobs.length === 1) this.deps.host.soon(this.slice);
  }

  private readonly slice = (): void => {
    const nowMs = this.deps.host.clock.uptimeMs();
    this.delay.beginSlice(nowMs);
    try {
      while (this.jobs.length > 0 && !this.delay.isDue && this.deps.host.clock.uptimeMs() < nowMs + SLICE_MS) {
        const step = this.jobs.peekFront()!.next();
        this.isWaiting = step.value === WAITS;
        if (this.isWaiting) return;
        if (!step.done) continue;
        this.jobs.shift();
        this.deps.send(step.value);
      }
    } catch (error) {
      if (!isDataError(error)) this.deps.fail(error);
      this.deps.send({ kind: 'load-failed', message: error.message });
      // The latch of a partly modified shard is never released, so this thread must exit instead of returning to its
      // event loop. The `load-failed` message reaches the acceptor before the thread's exit event.
      if (error.cause instanceof HalfAppliedError) this.deps.host.exit(1, error.message);
      return;
    }
    if (this.jobs.length === 0) return;
    if (this.delay.isDue) this.deps.host.after(this.delay.beginWait(this.deps.host.clock.uptimeMs()), this.slice);
    else this.deps.host.soon(this.slice);
  };

  private *scanJob({ shard, shards, files }: FileScanRequest): LoadJob {
    return { kind: 'scanned', result: yield* scanSteps(this.deps.host.files, files, shard, shards) };
  }

  private *recordsJob(request: RecordsRequest): LoadJob {
    const { commands, access, makeExecutor, makeScripts, send } = this.deps;
    const executor = makeExecutor();
    const progress = (bytes: number): void => recordLoaded(access.headers[0], bytes);
    const applied = (): void => this.delay.loaded(1);
    const warn = (text: string): void => send({ kind: 'log', level: 'warning', text });
    const deps = {
      files: this.deps.host.files,
      commands,
      access,
      executor,
      makeScripts,
      nowMs: this.deps.host.clock.wallMs,
      applied,
      progress,
      warn,
      unknownTypes: this.deps.unknownTypes,
    };
    const loaded = yield* loadRecords(request, deps);
    yield* this.waitForDelay();
    return { kind: 'records-loaded', loaded };
  }

  private *rdbJob(
    path: string,
    nowMs: number,
    share: LoadShare,
    sumShare: SumShare,
    { first, end }: ShardRange,
  ): LoadJob {
    const isOwn = shardsOf(share);
    const owns = (shard: number): boolean => shard >= first && shard < end && isOwn(shard);
    const header = this.deps.access.headers[share.part];
    const loaded = yield* rdbLoadSteps(path, { ...this.rdbParts(owns, nowMs, header), sumShare });
    yield* this.waitForDelay();
    return { kind: 'rdb-loaded', loaded };
  }

  /** Yields until the accumulated key-load-delay has elapsed. */
  *waitForDelay(): Generator<void, void, void> {
    while (this.delay.isDue) yield;
  }

  /**
   * Returns the dependencies for loading RDB data into the shards for which `owns` is true. Progress is recorded in
   * `header`.
   */
  rdbParts(owns: (shard: number) => boolean, nowMs: number, header: ShardHeader): RdbLoadDeps {
    const { spaces, latches, shardOfSlot } = this.deps.access;
    const clockMs = this.deps.host.clock.monotonicMs();
    const { hasher } = spaces[0];
    const { library, unknownTypes } = this.deps;
    const progress = (bytes: number, entries: number): void => {
      recordLoaded(header, bytes);
      this.delay.loaded(entries);
    };
    return {
      files: this.deps.host.files,
      spaces,
      shardOfSlot,
      latches,
      hasher,
      owns,
      nowMs,
      clockMs,
      progress,
      library,
      refusesNewerVersions: unknownTypes.refusesNewerVersions,
      ...(unknownTypes.areSkipped && { skipKey: unknownTypes.logSkippedKey }),
    };
  }

  private *replayJob({ shard, files }: ReplayRequest): LoadJob {
    const executor = this.deps.makeExecutor();
    const records = new JournalRecords(executor, this.deps.access, shard);
    const header = this.deps.access.headers[shard];
    let commands = 0;
    const progress = (bytes: number): void => recordLoaded(header, bytes);
    const handlerFor = (path: string): ReplayHandler => ({
      apply: (db, args, offset) => {
        if (!records.apply(db, args, path, offset)) return false;
        this.delay.loaded(1);
        commands++;
        return true;
      },
      progress,
      singleSteps: () => this.delay.isOn,
    });
    for (const file of files) {
      if (isRdbFile(this.deps.host.files, file.path))
        commands += (yield* rdbLoadSteps(
          file.path,
          this.rdbParts((one) => one === shard, 0, header),
        )).keys;
      else yield* replaySteps(this.deps.host.files, [file], handlerFor(file.path));
    }
    executor.dependencies.clear();
    const { count, first } = records.skipped;
    if (count > 0) {
      const text = `Skipped ${count} failing records of shard ${shard}, whose AOF lacks changes that a script excluded with redis.set_repl. The first is ${first}`;
      this.deps.send({ kind: 'log', level: 'warning', text });
    }
    yield* this.waitForDelay();
    return { kind: 'replayed', shard, commands };
  }
}

/** Returns true if the error is caused by the data, the disk or a lack of memory, not by a bug. */
function isDataError(error: unknown): error is Error {
  if (error instanceof DamageError || error instanceof DataSetError) return true;
  if (error instanceof FileTooLargeError || error instanceof TruncatedError) return true;
  return error instanceof StoreFullError || isSystemError(error) || isAllocationFailure(error);
}
