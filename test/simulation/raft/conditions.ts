/** The conditions of a run. Each seed draws its own, because no single mix finds every bug. */
import type { VirtualTime } from './virtual-time.ts';

export const CALM = {
  nodes: 3,
  regions: 1,
  gathersLeaders: true,
  changesMembers: false,
  changesTimeouts: false,
  faultGapMs: 500,
  latencyMs: 1,
  /** These are the fractions of messages that are lost, repeated or late. */
  lost: 0,
  repeated: 0,
  late: 0,
  /**
   * The typical durations of a disk sync, a database operation and a snapshot save. With 0, the callback runs
   * synchronously.
   */
  syncMs: 1,
  workMs: 1,
  saveMs: 10,
  /** The fraction of syncs and database operations that stall. */
  stalled: 0,
  snapshotAfterBytes: Infinity,
  logKeepBytes: 0,
  batchBytes: 4096,
};

export type Conditions = typeof CALM;

export function drawConditions(time: VirtualTime): Conditions {
  const sometimes = (max: number): number => (time.chance(0.5) ? 0 : time.between(0, max));
  return {
    nodes: time.pick([2, 3, 3, 3, 3, 4, 5, 5]),
    regions: time.pick([1, 1, 1, 1, 1, 2, 2, 4]),
    gathersLeaders: time.chance(0.5),
    changesMembers: time.chance(0.4),
    faultGapMs: time.pick([120, 250, 500]),
    latencyMs: time.pick([0.2, 1, 1, 5, 15]),
    lost: sometimes(0.15),
    repeated: sometimes(0.1),
    late: sometimes(0.05),
    syncMs: sometimes(10),
    workMs: time.pick([0, 1, 8]),
    saveMs: time.pick([1, 20, 200]),
    stalled: sometimes(0.01),
    snapshotAfterBytes: time.pick([300, 2000, 6000, Infinity]),
    logKeepBytes: time.pick([0, 500, 5000]),
    batchBytes: time.pick([100, 400, 4096]),
    changesTimeouts: time.chance(0.4),
  };
}
