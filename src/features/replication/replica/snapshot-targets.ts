/**
 * The destinations of the master's snapshot, chosen by repl-diskless-load: a file, or a pipe that the workers read
 * directly.
 */

import { BroadcastPipe, createPipeMemory, type PipeMemory } from '../../../../native-free-shm/sync/broadcast-pipe.ts';
import { mainPort } from '../../../config/listeners.ts';
import { writeAllInPool } from '../../../env/file-system.ts';
import { closeQuietly, OPEN, removeQuietly } from '../../../env/files.ts';
import { temporaryName } from '../../../server/persistence/snapshots.ts';
import type { WorkerThread } from '../../../server/worker/worker-thread.ts';
import { LinkError, type SnapshotTarget } from '../psync-client.ts';
import type { SyncSource } from '../sync-messages.ts';

const PIPE_BYTES = 4 * 2 ** 20;
const WRITE_BYTES = 2 ** 20;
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
  private readonly resume: () => void;

  /** `resume` must offer the buffered input to the open target again. */
  constructor(worker: WorkerThread, resume: () => void) {
    this.worker = worker;
    this.resume = resume;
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

  /**
   * Writes the file in the thread pool, because the kernel makes a fast writer wait for the disk, and this thread
   * serves clients. Bytes are accepted only once they are written, so no write is running at `complete`.
   */
  private openFile(load: Load): SnapshotTarget {
    const { host, settings } = this.worker;
    const { files, machine } = host;
    // The file name stays the same across restarts, so that files left by crashes do not fill the disk.
    const path = `${settings.path('dir')}/${temporaryName(settings, `master-${mainPort(settings) || machine.pid}`)}`;
    removeQuietly(files, path);
    const buffer = Buffer.allocUnsafeSlow(WRITE_BYTES);
    const fd = onDisk(() => files.open(path, OPEN.create));
    let [writtenBytes, acceptedBytes] = [0, 0];
    let writing: Promise<void> | null = null;
    let failure: unknown = null;
    const append = async (length: number): Promise<void> => {
      try {
        await writeAllInPool(files, fd, buffer.subarray(0, length), writtenBytes);
        writtenBytes += length;
      } catch (error) {
        failure = error;
      }
      writing = null;
      host.soon(this.resume);
    };
    return {
      write: (bytes) => {
        if (failure !== null) throw notStored(failure);
        const accepted = writtenBytes - acceptedBytes;
        acceptedBytes = writtenBytes;
        if (bytes.length > accepted) writing ??= append(bytes.copy(buffer, 0, accepted));
        return accepted;
      },
      complete: () => {
        closeQuietly(files, fd);
        load(path);
      },
      abandon: () => {
        removeQuietly(files, path);
        // Closing frees the blocks, which can take long. The descriptor is released even if close fails.
        Promise.resolve(writing)
          .then(() => files.inPool.close(fd))
          .catch(() => {});
      },
    };
  }
}

function onDisk<T>(call: () => T): T {
  try {
    return call();
  } catch (error) {
    throw notStored(error);
  }
}

function notStored(error: unknown): LinkError {
  return new LinkError(`the snapshot cannot be stored: ${(error as Error).message}`);
}
