/** Passes a snapshot from the background thread to the workers that send it to replicas. */

import { BroadcastPipe } from '../../../native-free-shm/sync/broadcast-pipe.ts';
import type { Host } from '../../env/host.ts';
import type { RdbSink } from '../../storage/files/rdb/rdb-output.ts';
import { SnapshotStopped } from '../../storage/files/snapshot-writer.ts';
import type { ShardAccess } from '../../storage/shard/shard-access.ts';
import { STATE } from '../../storage/shard/shared-memory.ts';
import type { SaveFile, SavePipe } from '../threads/background-tasks.ts';
import type { BackgroundPace } from './background-pace.ts';

/** The polling interval while the pipe is full. It bounds how long client writes wait because of a slow replica. */
const POLL_MS = 2;

/**
 * An RdbSink that writes to a broadcast pipe. `write` blocks while the pipe is full, unless snapshot memory is
 * exhausted and `dropsSlowReaders` allows it to drop the slowest reader, or to continue in the overflow file. It throws
 * SnapshotStopped when no reader is left.
 */
export class PipeSink implements RdbSink {
  private readonly host: Pick<Host, 'wait'>;
  private readonly target: SavePipe;
  private readonly pipe: BroadcastPipe;
  private readonly access: ShardAccess;
  private readonly pace: BackgroundPace;
  private readonly openFile: (file: SaveFile) => RdbSink;
  private overflow: RdbSink | null = null;

  /** The caller owns the file that `openFile` returns. */
  constructor(
    host: Pick<Host, 'wait'>,
    target: SavePipe,
    access: ShardAccess,
    pace: BackgroundPace,
    openFile: (file: SaveFile) => RdbSink,
  ) {
    this.host = host;
    this.target = target;
    this.pipe = new BroadcastPipe(target.pipe);
    this.access = access;
    this.pace = pace;
    this.openFile = openFile;
  }

  write(bytes: Buffer): void {
    for (let at = 0; at < bytes.length;) {
      if (this.pipe.slowest().reader < 0) throw new SnapshotStopped();
      if (this.overflow !== null) return this.overflow.write(bytes.subarray(at));
      const written = this.pipe.write(bytes, at);
      at += written;
      if (written > 0) this.wakeReaders();
      else this.handleFullPipe();
    }
  }

  private handleFullPipe(): void {
    const { pipe, access, target } = this;
    this.pace.whileWaiting();
    const isTooSlow = target.dropsSlowReaders && (access.stateBits() & STATE.snapshotFull) !== 0;
    if (target.overflow && (isTooSlow || this.pace.mustOverflow)) this.overflow = this.openFile(target.overflow);
    else if (isTooSlow) this.dropSlowest();
    else pipe.awaitCapacity(this.host, POLL_MS);
  }

  private dropSlowest(): void {
    const { reader } = this.pipe.slowest();
    if (reader >= 0) this.pipe.remove(reader);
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
