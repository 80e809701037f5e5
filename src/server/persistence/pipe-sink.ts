/** Passes a snapshot from the background thread to the workers that send it to replicas. */
import { BroadcastPipe } from '../../../native-free-shm/sync/broadcast-pipe.ts';
import type { RdbSink } from '../../storage/files/rdb/rdb-output.ts';
import { SnapshotStopped } from '../../storage/files/snapshot-writer.ts';
import type { ShardAccess } from '../../storage/shard/shard-access.ts';
import { STATE } from '../../storage/shard/shared-memory.ts';
import type { SavePipe } from '../threads/background-tasks.ts';
import type { BackgroundPace } from './background-pace.ts';

/** The polling interval while the pipe is full. It bounds how long client writes wait because of a slow replica. */
const POLL_MS = 2;

/**
 * An RdbSink that writes to a broadcast pipe. `write` blocks while the pipe is full, unless snapshot memory is
 * exhausted and `dropsSlowReaders` allows it to drop the slowest reader. It throws SnapshotStopped when no reader is
 * left.
 */
export class PipeSink implements RdbSink {
  /** The number of bytes written so far. */
  bytes = 0;
  private readonly target: SavePipe;
  private readonly pipe: BroadcastPipe;
  private readonly access: ShardAccess;
  private readonly pace: BackgroundPace;

  constructor(target: SavePipe, access: ShardAccess, pace: BackgroundPace) {
    this.target = target;
    this.pipe = new BroadcastPipe(target.pipe);
    this.access = access;
    this.pace = pace;
  }

  write(bytes: Buffer): void {
    for (let at = 0; at < bytes.length; ) {
      if (this.pipe.slowest().reader < 0) throw new SnapshotStopped();
      const written = this.pipe.write(bytes, at);
      at += written;
      if (written > 0) this.wakeReaders();
      else this.waitOrDrop();
    }
    this.bytes += bytes.length;
  }

  private waitOrDrop(): void {
    const { pipe, access, target } = this;
    this.pace.whileWaiting();
    if (!target.dropsSlowReaders || (access.stateBits() & STATE.snapshotFull) === 0) return pipe.awaitCapacity(POLL_MS);
    const { reader } = pipe.slowest();
    if (reader >= 0) pipe.remove(reader);
    this.wakeReaders();
  }

  finish(): void {
    this.pipe.end();
    this.wakeReaders();
  }

  private wakeReaders(): void {
    for (const worker of this.target.workers) this.access.wakeWorker(worker);
  }
}
