/**
 * What commands ask the Raft thread, through the acceptor: `control.ask({ kind: 'raft', request })`. The thread gives
 * the reply.
 */

export type RaftRequest =
  /** CLUSTER RAFT-JOIN: what a new node must know about the group. */
  | { kind: 'join' }
  /** CLUSTER RAFT-JOIN with an argument: the answer to a peer that has no group. It needs no leader. */
  | { kind: 'peer' }
  /** CLUSTER FORGET, at any member. The reply comes when the node has left all regions. */
  | { kind: 'forget'; node: number }
  /** CLUSTER FAILOVER: this node becomes the leader. The reply comes when it is. */
  | { kind: 'failover' }
  /** SENTINEL FAILOVER: another node than the present one becomes the leader. */
  | { kind: 'hand-over' }
  /** BGREWRITEAOF: all regions of this node take a snapshot, and drop the log before it. The reply comes at the end. */
  | { kind: 'compact' };
