/**
 * Cluster bus statistics that change with every packet. The cluster thread republishes them ten times a second. The
 * topology table stores the rest of the cluster state.
 */
import { createGrowingMemory } from '../../../native-free-shm/growing-memory.ts';
import { SharedJson } from '../../../native-free-shm/sync/shared-json.ts';
import type { NodeRecord } from './bus/bus-types.ts';

export type Contact = Pick<NodeRecord, 'pingSent' | 'pongReceived' | 'isConnected' | 'offset'>;

export interface LinkReport {
  /** `to` for an outbound link (this node connected), `from` for an inbound link. */
  direction: 'to' | 'from';
  node: string;
  createdMs: number;
  unsentBytes: number;
}

export interface BusStats {
  /** Ping and pong times, link state and replication offset of each node, by node ID. */
  contacts: Record<string, Contact | undefined>;
  links: LinkReport[];
  /** The number of packets of each type, in the order of PACKET_TYPES. */
  sent: number[];
  received: number[];
  /** The number of links that were closed because of cluster-link-sendbuf-limit. */
  overflows: number;
}

export const NO_STATS: BusStats = { contacts: {}, links: [], sent: [], received: [], overflows: 0 };

export interface BusStatusMemory {
  stats: SharedArrayBuffer;
  /** One Int32: the number of DEBUG CLUSTERLINK KILL requests that the cluster thread has not executed yet. */
  linkKills: SharedArrayBuffer;
}

/** Maximum size of the statistics as JSON. A node and its two links need 400 bytes. */
const STATS_BYTES = 1 << 24;

/** Creates the shared memory of a `BusStatus`. */
export function createBusStatus(): BusStatusMemory {
  return { stats: createGrowingMemory(STATS_BYTES), linkKills: new SharedArrayBuffer(4) };
}

/**
 * One thread's access to the shared statistics of the bus. The cluster thread publishes them, and any thread reads
 * them.
 */
export class BusStatus {
  private readonly json: SharedJson<BusStats>;
  private readonly linkKills: Int32Array;

  constructor(memory: BusStatusMemory) {
    this.json = new SharedJson(memory.stats);
    this.linkKills = new Int32Array(memory.linkKills);
  }

  get stats(): BusStats {
    return this.json.read() ?? NO_STATS;
  }

  publish(stats: BusStats): void {
    this.json.write(stats);
  }

  get linkCount(): number {
    return this.stats.links.length;
  }

  get unsentBytes(): number {
    return this.stats.links.reduce((sum, link) => sum + link.unsentBytes, 0);
  }

  /**
   * True while a DEBUG CLUSTERLINK KILL has not reached the cluster thread yet. Published messages reach that thread by
   * a shorter path, and must not overtake the request.
   */
  get expectsLinkKill(): boolean {
    return Atomics.load(this.linkKills, 0) > 0;
  }

  countLinkKill(step: 1 | -1): void {
    Atomics.add(this.linkKills, 0, step);
  }
}
