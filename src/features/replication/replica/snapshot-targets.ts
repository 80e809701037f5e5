/**
 * Where the bytes of the master's snapshot go, by the setting repl-diskless-load: into a file, or straight to the
 * workers.
 */

import { BroadcastPipe, createPipeMemory, type PipeMemory } from '../../../../native-free-shm/sync/broadcast-pipe.ts';
import { mainPort } from '../../../config/listeners.ts';
import { closeQuietly, OPEN, removeQuietly, systemFiles, writeAllParts } from '../../../env/files.ts';
import { temporaryName } from '../../../server/persistence/snapshots.ts';
import type { WorkerThread } from '../../../server/worker/worker-thread.ts';
import type { SyncSource } from '../sync-messages.ts';
import { LinkError } from './master-socket.ts';

const PIPE_BYTES = 4 * 2 ** 20;
/** Masters send small pieces, and to wake all workers costs more than to load one. */
const WAKE_EVERY_BYTES = 128 * 1024;

export interface SnapshotTarget {
  /** Returns how many bytes it took. The worker is woken when the target can take more. Throws LinkError. */
  write(bytes: Buffer): number;
  complete(): void;
  abandon(): void;
}

type Load = (source: SyncSource) => void;

/** With a pipe the load begins at once, and with a file after its last byte. `needsFile` overrides the setting. */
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
        // A write stops at the end of the ring.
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
    const { settings } = this.worker;
    // The name is the same after a restart, so that crashes do not fill the disk.
    const path = `${settings.path('dir')}/${temporaryName(settings, `master-${mainPort(settings) || process.pid}`)}`;
    removeQuietly(systemFiles, path);
    const fd = onDisk(() => systemFiles.open(path, OPEN.create));
    let size = 0;
    return {
      write: (bytes) => {
        if (bytes.length > 0) onDisk(() => writeAllParts(systemFiles, fd, [bytes], size));
        size += bytes.length;
        return bytes.length;
      },
      complete: () => {
        closeQuietly(systemFiles, fd);
        load(path);
      },
      abandon: () => {
        closeQuietly(systemFiles, fd);
        removeQuietly(systemFiles, path);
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
