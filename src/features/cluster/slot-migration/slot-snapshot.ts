/**
 * A snapshot of a set of slots, encoded as RESTORE commands. The background thread iterates over the slots' tables in
 * the per-slot index, and writes to a pipe.
 */
import type { Handle } from '../../../../native-free-shm/memory/handle.ts';
import { BroadcastPipe, createPipeMemory, PIPE } from '../../../../native-free-shm/sync/broadcast-pipe.ts';
import { SAVE } from '../../../engine/stats/save-state.ts';
import type { Acceptor } from '../../../server/main/acceptor.ts';
import type { Cut } from '../../../server/persistence/snapshots.ts';
import type { SaveResult } from '../../../server/threads/background-tasks.ts';
import { LOADING_BITS, STATE } from '../../../storage/shard/shared-memory.ts';
import type { SlotRange } from '../../../storage/shard/topology.ts';
import { FEATURE_THRESHOLDS } from '../../thresholds.ts';
import { slotsIn } from '../bus/slot-ranges.ts';
import { MigrationError } from './migration-job.ts';

const READER = 0;
const REFUSING_BITS = LOADING_BITS | STATE.shuttingDown | STATE.replica;

/** Create it with `begin`, and always `close` it. `begin` and `read` throw MigrationError if the snapshot fails. */
export class SlotSnapshot {
  private readonly acceptor: Acceptor;
  private readonly pipe: BroadcastPipe;
  private readonly written: Promise<SaveResult>;
  private result: SaveResult | null = null;

  /**
   * Starts the snapshot. No other snapshot may be running. `atCut` is called at the snapshot point, under all latches.
   */
  static async begin(acceptor: Acceptor, slots: SlotRange[], atCut: () => void): Promise<SlotSnapshot> {
    const { access, snapshots } = acceptor;
    const { spaces, shardOfSlot } = access;
    const shards = [...new Set(Array.from(slotsIn(slots), (slot) => shardOfSlot[slot]))];
    const roots: Handle[][] = spaces.map(() => []);
    const recordRoots = (): boolean => {
      if ((access.stateBits() & REFUSING_BITS) !== 0) return false;
      for (const slot of slotsIn(slots)) roots[shardOfSlot[slot]].push(spaces[shardOfSlot[slot]].slots!.root(0, slot));
      atCut();
      return true;
    };
    const cut = await snapshots.cut(recordRoots, null, shards).catch((error: Error) => {
      throw 'syscall' in error ? new MigrationError(`The snapshot cannot begin: ${error.message}`) : error;
    });
    if (cut === null)
      throw new MigrationError('The snapshot cannot begin: this node is loading, shutting down, or a replica');
    return new SlotSnapshot(acceptor, { ...cut, roots }, shards);
  }

  private constructor(acceptor: Acceptor, cut: Cut, shards: number[]) {
    const { snapshots, saves, host } = (this.acceptor = acceptor);
    const pipe = createPipeMemory(1, FEATURE_THRESHOLDS.slotSnapshotPipeBytes);
    this.pipe = new BroadcastPipe(pipe);
    saves[SAVE.begunMs] = host.clock.monotonicMs();
    const target = { shards, pipe, workers: [], dropsSlowReaders: true, asCommands: true };
    this.written = snapshots.write(cut, [target], true).then((result) => {
      saves[SAVE.begunMs] = 0;
      this.result = result;
      return result;
    });
  }

  /**
   * Reads the next bytes into `to` and returns them. The result is empty if no bytes are available yet, and null when
   * the snapshot is complete.
   */
  read(to: Buffer): Buffer | null {
    const bytes = this.pipe.read(READER, to);
    if (bytes === PIPE.gone)
      throw new MigrationError(
        'The target reads the snapshot so slowly that writes would be blocked (snapshot-memory)',
      );
    if (this.result?.errorText) throw new MigrationError(`The snapshot is not complete: ${this.result.errorText}`);
    return bytes === PIPE.ended ? null : to.subarray(0, bytes);
  }

  /** Stops the snapshot if it is still running. Returns the bytes of copy-on-write memory that it used. */
  async close(): Promise<number> {
    if (this.result === null) this.acceptor.saves[SAVE.stop] = 1;
    return (await this.written).keptBytes;
  }
}
