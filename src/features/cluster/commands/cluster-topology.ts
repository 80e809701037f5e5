/** The subcommands of CLUSTER that read the topology table (src/features/cluster). */

import { mainPort } from '../../../config/listeners.ts';
import { enumWord } from '../../../config/settings-table.ts';
import type { SessionHandler } from '../../../engine/api/command-spec.ts';
import type { Session } from '../../../engine/api/session/session.ts';
import { hostOf } from '../../../env/addresses.ts';
import type { Args } from '../../../resp/args.ts';
import type { ReplyWriter } from '../../../resp/reply-writer.ts';
import { raftTopology } from '../../raft/raft-nodes.ts';
import { TopologyView } from './topology-view.ts';

export const NO_CLUSTER = 'ERR This instance has cluster support disabled';

/** Returns true with Raft, or once the topology table has been filled. Only then may `viewOf` be called. */
export function hasTopology({ server }: Session): boolean {
  return server.features.raft !== undefined || server.topology.read() !== null;
}

/** Wraps a handler so that it runs only if the server has a topology. */
export function inCluster(handler: SessionHandler): SessionHandler {
  return (session, args, reply) => (hasTopology(session) ? handler(session, args, reply) : reply.error(NO_CLUSTER));
}

/** Returns the current topology from this client's perspective. Requires `hasTopology` to be true. */
function viewOf({ server, nodePort, laddr, isUnixSocket, isTls }: Session): TopologyView {
  const setting = 'cluster-preferred-endpoint-type';
  const { settings } = server;
  const { raft } = server.features;
  const topology =
    raft === undefined ? server.topology.read()! : raftTopology(raft, mainPort(settings), settings.flag('tls-cluster'));
  const viewer = {
    // On the main port, report node 0 as `myself`, because cluster tools require such a line.
    node: nodePort in topology.nodes ? nodePort : 0,
    ip: isUnixSocket ? '127.0.0.1' : hostOf(laddr),
    isTls,
    endpointType: enumWord(setting, server.settings.number(setting)),
  };
  return new TopologyView(topology, viewer, server.features.cluster?.status.stats);
}

export function clusterSlots(session: Session, _args: Args, reply: ReplyWriter): void {
  viewOf(session).replySlots(reply);
}

export function clusterShards(session: Session, _args: Args, reply: ReplyWriter): void {
  viewOf(session).replyShards(session.server.replication.stats().head, reply);
}

export function clusterNodes(session: Session, _args: Args, reply: ReplyWriter): void {
  const view = viewOf(session);
  reply.verbatim(view.nodes.map((node) => `${view.lineOf(node)}\n`).join(''), 'txt');
}

export function clusterInfo(session: Session, _args: Args, reply: ReplyWriter): void {
  reply.verbatim(viewOf(session).infoText(), 'txt');
}

export function clusterLinks(session: Session, _args: Args, reply: ReplyWriter): void {
  viewOf(session).replyLinks(reply);
}

export function clusterMyId(session: Session, _args: Args, reply: ReplyWriter): void {
  reply.bulkText(viewOf(session).myself.id);
}

export function clusterMyShardId(session: Session, _args: Args, reply: ReplyWriter): void {
  reply.bulkText(viewOf(session).myself.groupId);
}

export function clusterReplicas(session: Session, args: Args, reply: ReplyWriter): void {
  const view = viewOf(session);
  const id = args.text(2);
  const node = view.nodes.find((one) => one.id === id);
  if (node === undefined) return reply.error(`ERR Unknown node ${id}`);
  if (node.master !== null) return reply.error('ERR The specified node is not a master');
  const replicas = view.replicasOf(node);
  reply.array(replicas.length);
  for (const replica of replicas) reply.bulkText(view.lineOf(replica));
}
