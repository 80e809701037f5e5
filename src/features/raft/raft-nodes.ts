/**
 * Presents a Raft group as a Redis Cluster topology: each leader is a master with the slots of its regions, and the
 * other members are replicas of the leader of region 0.
 */
import { SLOTS, shardOfSlot } from '../../storage/keyspace/slot.ts';
import type { SlotRange, Topology, TopologyNode } from '../../storage/shard/topology.ts';
import type { NodeId } from './core/raft-types.ts';
import { isReachable, leaderOf, membersOf, nodeName, ownId, termSum } from './group-view.ts';
import { type SharedRaftState, STATUS } from './raft-memory.ts';

function slotsByLeader(raft: SharedRaftState): Map<NodeId, SlotRange[]> {
  const leaders = Array.from(raft.regionOfShard, (region) => raft.regions[region].status[STATUS.leader]);
  const ranges = new Map(leaders.map((leader): [NodeId, SlotRange[]] => [leader, []]));
  for (let slot = 0; slot < SLOTS; slot++) {
    const own = ranges.get(leaders[shardOfSlot(slot, leaders.length)])!;
    const last = own.at(-1);
    if (last?.[1] === slot - 1) last[1] = slot;
    else own.push([slot, slot]);
  }
  return ranges;
}

/**
 * Returns the topology with this node listed first. `ownPort` is used while this node is not a member yet. `isTls` is
 * true if the members' ports are TLS ports.
 */
export function raftTopology(raft: SharedRaftState, ownPort: number, isTls: boolean): Topology {
  const members = membersOf(raft);
  const myself = members.find(({ id }) => id === ownId(raft)) ?? {
    id: ownId(raft),
    host: '',
    port: ownPort,
    raftPort: 0,
  };
  const slots = slotsByLeader(raft);
  const leader = leaderOf(raft);
  const epoch = termSum(raft);
  const nodes = [myself, ...members.filter((member) => member !== myself)].map((member): TopologyNode => {
    const id = nodeName(raft, member.id);
    const own = (member.raftPort === 0 ? undefined : slots.get(member.id)) ?? [];
    const master = own.length > 0 || leader === null ? null : nodeName(raft, leader.id);
    return {
      id,
      groupId: master ?? id,
      master,
      epoch,
      slots: own,
      ip: member.host,
      hostname: '',
      port: isTls ? 0 : member.port,
      tlsPort: isTls ? member.port : 0,
      busPort: member.raftPort,
      health: isReachable(raft, member.id) ? 'online' : 'fail',
    };
  });
  return { epoch, nodes, shares: [], workers: [] };
}
