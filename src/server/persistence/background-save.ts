/** The tasks that run on the background thread: writing an RDB file, syncing files, and creating a data set. */

import { forgetLongViews } from '../../../native-free-shm/bytes.ts';
import type { Scheduler } from '../../../native-free-shm/sync/scheduler.ts';
import { DurabilityRules } from '../../engine/api/rules/durability-rules.ts';
import { errnoOf, type Files } from '../../env/files.ts';
import type { Host } from '../../env/host.ts';
import { isAllocationFailure, isSystemError } from '../../env/thrown.ts';
import { DamageError } from '../../storage/files/damage.ts';
import {
  beginCreation,
  DataSetError,
  moveCreation,
  sealCreation,
  sweepCreation,
} from '../../storage/files/data-set.ts';
import { rdbRightsIn } from '../../storage/files/data-set-rights.ts';
import { RdbFileWriter } from '../../storage/files/rdb/rdb-file-writer.ts';
import { RdbOutput, type RdbSink } from '../../storage/files/rdb/rdb-output.ts';
import { EntryTooLarge, RestoreOutput } from '../../storage/files/restore-output.ts';
import {
  releaseSnapshot,
  SnapshotLossy,
  SnapshotOutOfMemory,
  type SnapshotOutput,
  SnapshotStopped,
  SnapshotWriter,
} from '../../storage/files/snapshot-writer.ts';
import { DiskWaits } from '../../storage/journal/disk-waits.ts';
import { DIALECTS } from '../../storage/keyspace/rdb/dialects.ts';
import { ShardAccess } from '../../storage/shard/shard-access.ts';
import {
  type DataSetSteps,
  emptySaveResult,
  LOSSY,
  type SaveFile,
  type SavePipe,
  type SaveResult,
  type SaveTask,
  STOPPED,
  type StepResult,
  type StepTask,
  type SyncResult,
  type SyncTask,
  type TaskRequest,
} from '../threads/background-tasks.ts';
import { BackgroundPace } from './background-pace.ts';
import { PipeSink } from './pipe-sink.ts';

/** The environment of the background thread or of one of its helpers. */
export type BackgroundHost = Scheduler & Pick<Host, 'clock' | 'pause'> & { readonly files: Files };

const STEPS: DataSetSteps = { beginCreation, sealCreation, moveCreation, sweepCreation };

/**
 * The writer of each thread's last complete file, with a few MB of buffers at most. It is never read, but keeps its
 * hidden classes alive. A major garbage collection would otherwise free them, and discard the writer's optimized code.
 */
const lastWriters = new WeakMap<ShardAccess, SnapshotWriter>();

/** Returns the function that runs the tasks of one thread. It blocks the thread until the task has finished. */
export function backgroundTaskRunner(
  host: BackgroundHost & Pick<Host, 'random'>,
): (request: TaskRequest) => SaveResult | SyncResult | StepResult {
  // One ShardAccess per writer number, so that it is not rebuilt for each file. A thread only works for one server.
  const accesses: ShardAccess[] = [];
  return ({ name, task }) => {
    if (name === 'runSave') return runSave(host, task, (accesses[task.writer] ??= accessFor(host, task)));
    return name === 'runSync' ? runSync(host.files, task) : runStep(host, task);
  };
}

function runStep(host: BackgroundHost & Pick<Host, 'random'>, task: StepTask): StepResult {
  const files = new DiskWaits(task.waitsMemory, host.clock).measuredFiles('admin', host.files);
  const location = { ...task.paths, files, random: host.random, keepsHistory: () => task.keepsHistory };
  try {
    return { value: Reflect.apply(STEPS[task.step], undefined, [location, ...task.args]) };
  } catch (error) {
    if (!(error instanceof DamageError || error instanceof DataSetError || isSystemError(error))) throw error;
    return { errorText: error.message, errno: errnoOf(error) };
  }
}

/**
 * Writes the task's RDB file completely or not at all. In both cases the snapshot of the task's shards has been
 * released on return.
 */
export function runSave(host: BackgroundHost, task: SaveTask, access = accessFor(host, task)): SaveResult {
  const memory = 'pipe' in task.file ? undefined : task.file.waitsMemory;
  const files =
    memory === undefined ? host.files : new DiskWaits(memory, host.clock).measuredFiles('admin', host.files);
  const result = new SaveRun(host, files, task, access).run();
  access.mustHoldNothing();
  // Nothing else does this on a background thread, so each snapshot would keep the buffers of its huge elements.
  forgetLongViews();
  return result;
}

function accessFor(host: BackgroundHost, { shared, thread, writer }: SaveTask): ShardAccess {
  return new ShardAccess(shared, thread + writer, thread + writer, host);
}

/**
 * Syncs the files, then the directories. On failure, returns the errno and the descriptor that failed (-1 for a
 * directory). It runs on the background thread so that threads that serve clients do not block.
 */
function runSync(files: Files, { fds, directories }: SyncTask): SyncResult {
  let fd = -1;
  try {
    for (fd of fds) files.syncData(fd);
    fd = -1;
    for (const directory of directories) files.syncDirectory(directory);
    return { errno: 0, fd };
  } catch (error) {
    return { errno: errnoOf(error), fd };
  }
}

class SaveRun {
  private readonly host: BackgroundHost;
  private readonly files: Files;
  private readonly task: SaveTask;
  private readonly access: ShardAccess;
  private readonly pace: BackgroundPace;
  private readonly result = emptySaveResult();
  /** The shards not yet passed to the writer. If the task fails, their snapshots must still be released. */
  private readonly captured: Set<number>;
  private open: RdbFileWriter | null = null;

  constructor(host: BackgroundHost, files: Files, task: SaveTask, access: ShardAccess) {
    this.host = host;
    this.files = files;
    this.task = task;
    this.access = access;
    this.pace = new BackgroundPace(host, access, task);
    this.captured = new Set(task.file.shards);
  }

  run(): SaveResult {
    const { file } = this.task;
    try {
      this.pace.whileWaiting();
      if ('pipe' in file) this.writePipe(file);
      else this.writeFile(file);
    } catch (error) {
      if (error instanceof SnapshotStopped) this.result.errorText = STOPPED;
      else if (error instanceof SnapshotLossy) this.result.errorText = LOSSY;
      else if (isAllocationFailure(error))
        this.result.errorText = 'Out of memory while allocating a buffer for a value';
      else if (isSystemError(error)) Object.assign(this.result, { errorText: error.message, errno: errnoOf(error) });
      else if (error instanceof EntryTooLarge || error instanceof SnapshotOutOfMemory)
        this.result.errorText = error.message;
      else throw error;
      this.open?.abandon();
      const { latches, snapshots } = this.access;
      for (const shard of this.captured)
        releaseSnapshot({ latch: latches[shard], snapshot: snapshots[shard] }, this.pace);
    }
    return this.result;
  }

  private writeFile(target: SaveFile): void {
    // Waiting for the disk prolongs the snapshot, so the syncs stop before copy-on-write memory makes writes wait.
    const file = this.openFile(target, () => this.task.syncsIncrementally && this.access.snapshotMemory.hasCapacity());
    const writer = this.write(target.shards, this.beginFile(target.shards, file));
    this.finishFile(file, target);
    lastWriters.set(this.access, writer);
  }

  private openFile({ directory, workingName }: SaveFile, maySync?: () => boolean): RdbFileWriter {
    const path = `${directory}/${workingName}`;
    return (this.open = new RdbFileWriter(this.files, path, rdbRightsIn(directory), maySync));
  }

  private finishFile(file: RdbFileWriter, { directory, finalName }: SaveFile): void {
    if (this.pace.mustStop) throw new SnapshotStopped();
    file.finish(directory, `${directory}/${finalName}`);
    this.open = null;
    this.result.fileBytes = file.bytes;
  }

  private writePipe(target: SavePipe): void {
    const sink = new PipeSink(this.host, target, this.access, this.pace, (file) => this.openFile(file));
    this.pace.isHurried = true;
    const { shards, asCommands } = target;
    this.write(shards, asCommands ? new RestoreOutput(sink, this.task.packs) : this.beginFile(shards, sink));
    if (this.open === null) sink.finish();
    else this.finishFile(this.open, target.overflow!);
  }

  private beginFile(shards: readonly number[], sink: RdbSink): RdbOutput {
    const { task } = this;
    const output = new RdbOutput(sink, task.packs, task.withChecksum, DIALECTS[task.dialect]);
    for (const [name, value] of task.aux) output.aux(name, value);
    if (shards.includes(0)) for (const code of task.libraries) output.library(code);
    return output;
  }

  private write(shards: readonly number[], output: SnapshotOutput): SnapshotWriter {
    const { task, access, pace, result } = this;
    const rules = new DurabilityRules(task.rules);
    const writer = new SnapshotWriter(
      output,
      pace,
      (db, buf, start, end) => rules.isNone(db, buf, start, end),
      task.usage,
    );
    writer.refusesLoss = task.refusesLoss === true;
    for (const shard of shards) {
      this.captured.delete(shard);
      writer.writeShard({
        keyspace: access.spaces[shard],
        latch: access.latches[shard],
        snapshot: access.snapshots[shard],
        roots: task.roots[shard],
        expiries: task.expiries[shard],
      });
    }
    output.end();
    result.keys = writer.keys;
    result.lossyKeys = writer.lossyKeys;
    result.keptBytes = writer.keptBytes;
    result.longestSliceMs = writer.longestSliceMs;
    return writer;
  }
}
