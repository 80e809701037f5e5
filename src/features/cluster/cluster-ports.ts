/**
 * Runs `cluster-ports` on the acceptor: fills the topology table from the owners of the shards and the ports that
 * tcp-listeners.ts has opened.
 */

import type { SettingsStore } from '../../config/settings-store.ts';
import type { Acceptor } from '../../server/main/acceptor.ts';
import type { MainPart } from '../../server/main/feature.ts';
import { type NodePorts, portOfNode } from '../../server/net/tcp-listeners.ts';
import type { ShardOwners } from '../../storage/shard/shard-owners.ts';
import { openTopology, type TopologyTable } from '../../storage/shard/topology.ts';
import { refuseStripedData } from '../nodes/striped-data.ts';
import { WorkerNodes } from './commands/worker-nodes.ts';
import { zoneOf } from './node/bus-settings.ts';

/**
 * The address is truncated to this length, because cluster-announce-ip accepts any string and the topology table has a
 * fixed size.
 */
const MAX_ADDRESS_LENGTH = 255;

/**
 * Creates the main-thread part that opens a port for each node. Terminates the server if the slot layout of its data
 * set cannot be divided among the nodes.
 */
export function clusterPortsPart(acceptor: Acceptor): MainPart {
  refuseStripedData(acceptor);
  acceptor.listeners.useNodePorts(new ClusterPorts(acceptor));
  return {};
}

class ClusterPorts implements NodePorts {
  private readonly settings: SettingsStore;
  private readonly owners: ShardOwners;
  private readonly table: TopologyTable;
  private readonly nodes: WorkerNodes;

  constructor({ host, settings, access, memory }: Acceptor) {
    this.settings = settings;
    this.owners = access.owners;
    this.table = openTopology(memory.topology);
    this.nodes = new WorkerNodes(access.shardOfSlot, access.owners.ofShard, () => host.random.hex(20));
  }

  /** The number of nodes that need a port. */
  get wanted(): number {
    return this.owners.inService;
  }

  workerOf(node: number): number {
    return this.nodes.workerOf(node, this.owners.ofShard, this.owners.inService);
  }

  /**
   * Publishes a topology of `count` nodes whose ports are derived from the main ports `port` and `tlsPort`. A value of
   * 0 means that the server has no such port.
   */
  publish(count: number, port: number, tlsPort: number): void {
    const { settings } = this;
    const addresses = Array.from({ length: count }, (_, node) => ({
      ip: settings.text('cluster-announce-ip').slice(0, MAX_ADDRESS_LENGTH),
      hostname: settings.text('cluster-announce-hostname'),
      zone: zoneOf(settings),
      port: port && portOfNode(settings.number('cluster-announce-port') || port, node),
      tlsPort: tlsPort && portOfNode(settings.number('cluster-announce-tls-port') || tlsPort, node),
    }));
    if (!this.table.write(this.nodes.update(this.owners.ofShard, addresses, this.owners.inService)))
      throw new Error('the topology table is too small');
  }
}
