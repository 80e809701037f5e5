/** Converts the view of the cluster bus to a topology. */

import type { Topology, TopologyNode } from '../../storage/shard/topology.ts';
import type { BusView, NodeRecord } from './bus/bus-types.ts';
import { flagsText } from './bus/nodes-conf.ts';
import { FLAG } from './bus/packet.ts';

function clusterNode(record: NodeRecord): TopologyNode {
  const { id, groupId, ip, hostname, zone, port, tlsPort, busPort, master, epoch, slots, flags } = record;
  return {
    id,
    groupId,
    ip,
    hostname,
    zone,
    port,
    tlsPort,
    busPort,
    master,
    epoch,
    slots,
    health: (flags & FLAG.failed) === 0 ? 'online' : 'fail',
    flags: flagsText(flags).split(','),
  };
}

/**
 * Converts a view to the content of the topology table. `shares` and `workers` are empty, because only cluster-ports
 * uses them.
 */
export function busTopology({ currentEpoch, nodes, isUp, migrating, importing }: BusView): Topology {
  const bus = { isUp, migrating, importing };
  return { epoch: currentEpoch, nodes: nodes.map(clusterNode), shares: [], workers: [], bus };
}
