/** Messages between the acceptor and the workers of a cluster node. */

import type { SlotRange } from '../../storage/shard/topology.ts';
import type { BusRequest } from './bus-requests.ts';
import type { ImportWork, MigrationRequest } from './slot-migration/migration-messages.ts';

export type ClusterRequest =
  /** Each element of `orders` gets one reply. All cluster commands of one EXEC arrive in a single message. */
  { kind: 'cluster'; orders: BusRequest[] } | { kind: 'slot-migration'; request: MigrationRequest };

export type ClusterToWorker =
  /**
   * Asks the worker to delete the keys of slots that this node has lost, or all data. It answers with `slots-dropped`.
   */
  | { kind: 'drop-slots'; slots: SlotRange[] | 'all' }
  /** Asks the worker to perform one step of a slot import. The worker replies with `import-worked`. */
  | { kind: 'import-work'; request: number; work: ImportWork };

export type ClusterFromWorker =
  { kind: 'slots-dropped' } | { kind: 'import-worked'; request: number; errorText: string | null };
