/** Messages of atomic slot migration (src/features/cluster/slot-migration). */

import type { SlotRange } from '../../../storage/shard/topology.ts';

/** One `SLOTSRANGE … NODE …` clause of CLUSTER MIGRATESLOTS. */
export interface MigrateSlotsRequest {
  slots: SlotRange[];
  target: string;
}

/** The description of a migration, which is the same on both nodes. */
export interface MigrationPlan extends MigrateSlotsRequest {
  name: string;
  source: string;
}

/** Identifies the source node's client connection on the target node. */
export interface ImportClient {
  id: number;
  record: number;
}

/** A step of CLUSTER IMPORTSLOTS, for an import that has begun. */
export type ImportStep = { name: string } & (
  | { type: 'data'; bytes: Uint8Array }
  | { type: 'sync' | 'end' }
  | { type: 'take'; epoch: number; maxEpoch: number }
);

/** The requests that commands send to the acceptor. */
export type MigrationRequest =
  | { type: 'migrate'; orders: MigrateSlotsRequest[] }
  | { type: 'list'; resp: 2 | 3 }
  | { type: 'cancel' }
  | { type: 'begin'; plan: MigrationPlan; client: ImportClient }
  | { type: 'outcome'; plan: MigrationPlan }
  | ImportStep;

/** The import steps that the acceptor delegates to worker 0. */
export type ImportWork =
  /** `note` is the value of the markers. */
  | { type: 'mark'; slots: SlotRange[]; note: string }
  | { type: 'unmark' | 'sync'; slots: SlotRange[] }
  /** `frames` contains only complete records. */
  | { type: 'apply'; slots: SlotRange[]; frames: Uint8Array };
