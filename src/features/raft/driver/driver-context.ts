import type { ShardRange } from '../../../storage/shard/shard-range.ts';
import type { RaftCore } from '../core/raft-core.ts';
import type { Members } from '../core/raft-types.ts';
import type { RegionHost, RegionPorts, RegionStatus } from '../region-ports.ts';

/** What the parts of a driver see of their region. */
export interface DriverContext extends RegionPorts {
  readonly number: number;
  readonly shards: ShardRange;
  readonly host: RegionHost;
  readonly core: RaftCore;
  readonly batchBytes: number;
  readonly disks: Readonly<{ shownState: RegionStatus['disk']; isGroupFull: boolean }>;
  /** The region that the next split makes. */
  readonly nextChild: number;
  /** True once this region and those that split off from it have each committed a log entry of their own. */
  readonly isSettled: boolean;
  /** True while any region of the node saves. A process writes one snapshot at a time. */
  readonly isNodeSaving: boolean;
  /** Returns true if every member of the group understands `version` (../group-version.ts). */
  allUnderstand(version: number): boolean;
  /** Returns the members of the regions that copy this one's, or null until they have all followed its last removal. */
  membersOfDependents(): Members[] | null;
  /** Asks for another turn. */
  wake(): void;
  publish(): void;
  report(text: string): void;
  warn(text: string): void;
  fail(error: Error): void;
  /**
   * Gives shards to `nextChild`. `forkIndex` is the split that its directory and memory have reached, or 0 if its data
   * has to be loaded.
   */
  splitOff(forkIndex: number): void;
}
