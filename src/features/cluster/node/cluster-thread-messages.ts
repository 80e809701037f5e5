/** The messages between the acceptor and the cluster thread. */

import type { ProcessMemory } from '../../../server/main/process-memory.ts';
import type { PackedNodes } from '../../../storage/keyspace/slot-text.ts';
import type { SlotRange } from '../../../storage/shard/topology.ts';
import type { BusCommand, BusOutput, BusView, ClusterConfig, LocalOutput } from '../bus/bus-types.ts';
import type { LinkRequest } from '../bus-requests.ts';

export interface ClusterThreadData {
  readonly memory: ProcessMemory;
  /** The path of nodes.conf. */
  readonly path: string;
  /** The content of nodes.conf, or null if the node is new. */
  readonly config: ClusterConfig | null;
}

export interface NumberedCommand {
  readonly request: number;
  readonly command: BusCommand | LinkRequest;
}

export type ToClusterThread =
  /** No packet is processed between the commands of one message. The first `commands` message starts the protocol. */
  { type: 'commands'; commands: NumberedCommand[] } | { type: 'paused'; pause: number; offset: number };

/**
 * A local output for the acceptor. With a view, commands on the slots in `held` wait until the acceptor has published
 * the view and released those slots.
 */
export type AcceptorTask =
  Exclude<LocalOutput, { type: 'view' }> | { type: 'view'; view: PackedNodes; held: SlotRange[] };

export type FromClusterThread =
  | AcceptorTask
  | Extract<BusOutput, { type: 'log' }>
  /** The cluster thread is listening on the bus port. */
  | { type: 'open'; view: BusView }
  /** The node must terminate because of an operational error, not a bug. `text` is the log message. */
  | { type: 'fatal'; text: string };
