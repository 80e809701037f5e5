import type { ShardRange } from '../../../storage/shard/shard-range.ts';
import type { RaftCore } from '../core/raft-core.ts';
import type { Members } from '../core/raft-types.ts';
import type { Done, RegionHost, RegionPorts, RegionStatus } from '../region-ports.ts';

/** The view of a Region that the components of its driver use. */
export interface DriverContext extends RegionPorts {
  readonly number: number;
  readonly shards: ShardRange;
  readonly host: RegionHost;
  readonly core: RaftCore;
  readonly batchBytes: number;
  readonly disks: Readonly<{ shownState: RegionStatus['disk']; isGroupFull: boolean }>;
  /** The number of the region that the next split creates. */
  readonly nextChild: number;
  /** True once this region and those that split off from it have each committed a log entry of their own. */
  readonly isSettled: boolean;
  /** True while any region of the node is saving a snapshot. A process writes one snapshot at a time. */
  readonly isNodeSaving: boolean;
  /**
   * Returns the memberships of the regions that copy this region's membership, or null until all of them have committed
   * its last removal.
   */
  membersOfDependents(): Members[] | null;
  /** Schedules another turn of the driver. */
  wake(): void;
  publish(): void;
  report(text: string): void;
  warn(text: string): void;
  fail(error: Error): void;
  /** Passes an error to `done` if this node's data does not allow the next split. */
  checkSplit(done: Done): void;
  /**
   * Moves shards to the new region `nextChild`. `forkIndex` is the index of the split entry that the new region's
   * directory and memory reflect, or 0 if its data must be loaded.
   */
  splitOff(forkIndex: number): void;
}
