/**
 * The destinations of the master's snapshot, chosen by repl-diskless-load: a file, or a pipe that the workers read
 * directly.
 */

import { BroadcastPipe, createPipeMemory, type PipeMemory } from '../../../../native-free-shm/sync/broadcast-pipe.ts';
import { mainPort } from '../../../config/listeners.ts';
import { closeQuietly, OPEN, removeQuietly, writeAllParts } from '../../../env/files.ts';
import { temporaryName } from '../../../server/persistence/snapshots.ts';
import type { WorkerThread } from '../../../server/worker/worker-thread.ts';
import { LinkError, type SnapshotTarget } from '../psync-client.ts';
import type { SyncSource } from '../sync-messages.ts';

const PIPE_BYTES = 4 * 2 ** 20;
/**
 * The workers are woken only after this many bytes: masters send small chunks, and waking all workers costs more than
 * loading one chunk.
 */
const WAKE_EVERY_BYTES = 128 * 1024;

type Load = (source: SyncSource) => void;

/**
 * Opens the destination for each snapshot. With a pipe, loading starts immediately; with a file, it starts after the
 * last byte. `needsFile` overrides repl-diskless-load.
 */
export class SnapshotTargets {
  /** True if the last snapshot had an entry that is too large for the pipe. */
  needsFile = false;
  private readonly worker: WorkerThread;
  /** The pipe is reused, because shared memory is freed only after every thread has collected its garbage. */
  private pipe: PipeMemory | null = null;

  constructor(worker: WorkerThread) {
    this.worker = worker;
  }

  /** Calls `load` as soon as the workers can begin. No earlier load may be running. Throws LinkError. */
  open(load: Load): SnapshotTarget {
    const mode = this.worker.settings.text('repl-diskless-load');
    const isDiskless = mode === 'on-empty-db' ? this.isEmpty() : mode !== 'disabled';
    return isDiskless && !this.needsFile ? this.openPipe(load) : this.openFile(load);
  }

  private isEmpty(): boolean {
    const { access, scripting } = this.worker;
    for (const ks of access.spaces) for (let db = 0; db < ks.databases; db++) if (ks.count(db) > 0) return false;
    return scripting.store.globalPayloads().length === 0;
  }

  private openPipe(load: Load): SnapshotTarget {
    const { access, start } = this.worker;
    const readers = Math.min(start.shared.maxWorkers, start.shared.shards.length);
    this.pipe ??= createPipeMemory(readers, PIPE_BYTES);
    const pipe = new BroadcastPipe(this.pipe);
    let unannounced = 0;
    const wakeReaders = (): void => {
      unannounced = 0;
      for (let worker = 0; worker < readers; worker++) access.wakeWorker(worker);
    };
    pipe.reset();
    load(this.pipe);
    return {
      write: (bytes) => {
        let count = pipe.write(bytes, 0);
        // Write a second time, because a single write stops where the ring buffer wraps around.
        count += pipe.write(bytes, count);
        unannounced += count;
        if (unannounced >= WAKE_EVERY_BYTES) wakeReaders();
        return count;
      },
      complete: () => {
        pipe.end();
        wakeReaders();
      },
      abandon: () => {
        pipe.removeAll();
        wakeReaders();
      },
    };
  }

  private openFile(load: Load): SnapshotTarget {
    const { host, settings } = this.worker;
    const { files, machine } = host;
    // The file name stays the same across restarts, so that files left by crashes do not fill the disk.
    const path = `${settings.path('dir')}/${temporaryName(settings, `master-${mainPort(settings) || machine.pid}`)}`;
    removeQuietly(files, path);
    const fd = onDisk(() => files.open(path, OPEN.create));
    let size = 0;
    return {
      write: (bytes) => {
        if (bytes.length > 0) onDisk(() => writeAllParts(files, fd, [bytes], size));
        size += bytes.length;
        return bytes.length;
      },
      complete: () => {
        closeQuietly(files, fd);
        load(path);
      },
      abandon: () => {
        closeQuietly(files, fd);
        removeQuietly(files, path);
      },
    };
  }
}

function onDisk<T>(call: () => T): T {
  try {
    return call();
  } catch (error) {
    throw new LinkError(`the snapshot cannot be stored: ${(error as Error).message}`);
  }
}
