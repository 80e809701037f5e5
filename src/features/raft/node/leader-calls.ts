/** An RPC from any node to the leader of region 0. Each call uses a dedicated connection. */
import type { GroupUsers, NodeAddress, NodeId } from '../core/raft-types.ts';
import type { Callee, PeerPort } from '../peers/peer-port.ts';
import type { GroupConfig } from '../store/node-identity.ts';

export type LeaderCall =
  | { kind: 'hand-over' }
  | { kind: 'add' | 'move'; node: NodeId; address: NodeAddress }
  /** Like `add`, but may be retried with the same id. `peers` contains `host:port` of each entry of `raft-peers`. */
  | { kind: 'replace'; node: NodeId; address: NodeAddress; peers: readonly string[] }
  | { kind: 'remove'; node: NodeId }
  /** The revision of `users` must be the current revision plus 1. */
  | { kind: 'set-users'; users: GroupUsers }
  /** Can be sent to any member. The member responds once that revision of the users is active there. */
  | { kind: 'confirm-users'; revision: number };

export interface CallAnswer {
  /** The group's ACL users, if it has any. Returned to a node that has just been added. */
  readonly users?: GroupUsers | undefined;
}

/** The reply of CLUSTER RAFT-JOIN, as JSON. */
export interface Invitation {
  readonly group: GroupConfig;
  readonly leader: Callee;
  /** True if the group has no other member yet, so the leader may not know its own address. */
  readonly mayLackAddress: boolean;
}

/** Sends a call to the leader. Resolves after the leader has executed it, and otherwise rejects with the reason. */
export async function callLeader(port: PeerPort, leader: Callee, call: LeaderCall): Promise<CallAnswer> {
  const frames = await port.dial(leader, 'call');
  try {
    frames.sendJson(call);
    return await frames.nextJson<CallAnswer>();
  } finally {
    frames.close();
  }
}
