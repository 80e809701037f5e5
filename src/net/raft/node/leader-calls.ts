/** What any node may ask the leader of region 0, on a connection of its own. */
import type { NodeAddress, NodeId } from '../../../raft/core/raft-types.ts';
import type { GroupFacts } from '../../../raft/store/node-identity.ts';
import type { Callee, PeerPort } from '../peers/peer-port.ts';

export type LeaderCall =
  | { kind: 'add'; address: NodeAddress }
  | { kind: 'move'; node: NodeId; address: NodeAddress }
  | { kind: 'remove'; node: NodeId };

/** The reply of CLUSTER RAFT-JOIN, as JSON. */
export interface Invitation {
  readonly group: GroupFacts;
  readonly leader: Callee;
  /** The group has no other member yet, so the leader may not know its own address. */
  readonly isAlone: boolean;
}

/** Returns the node that the change was about, when it is committed. */
export async function callLeader(port: PeerPort, leader: Callee, call: LeaderCall): Promise<NodeId> {
  const frames = await port.dial(leader, 'call');
  try {
    frames.sendJson(call);
    return (await frames.nextJson<{ node: NodeId }>()).node;
  } finally {
    frames.close();
  }
}
