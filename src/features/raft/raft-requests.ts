/**
 * A request from a command to the Raft thread, sent through the acceptor with `control.ask({ kind: 'raft', request })`.
 * The Raft thread produces the client's reply.
 */

export type RaftRequest =
  /** CLUSTER RAFT-JOIN: returns the information that a new node needs to join the group. */
  | { kind: 'join' }
  /** CLUSTER RAFT-JOIN with an argument: answers a bootstrapping peer that has no group yet. Works without a leader. */
  | { kind: 'peer' }
  /** CLUSTER FORGET, on any member. Replies after the node has been removed from all regions. */
  | { kind: 'forget'; node: number }
  /** CLUSTER FAILOVER: transfers leadership to this node. Replies after this node has become leader. */
  | { kind: 'failover' }
  /** SENTINEL FAILOVER: transfers leadership from the current leader to another node. */
  | { kind: 'hand-over' }
  /** BGREWRITEAOF: all regions of this node take a snapshot and compact their logs. Replies after all have finished. */
  | { kind: 'compact' };
