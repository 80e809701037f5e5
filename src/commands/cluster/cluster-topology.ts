/** The subcommands of CLUSTER that read the topology table (src/cluster). */
import { enumWord } from '../../admin/settings-table.ts';
import { TopologyView } from '../../cluster/topology-view.ts';
import { ERR } from '../../command-api/errors.ts';
import type { Session } from '../../command-api/session.ts';
import type { SessionHandler } from '../../command-api/spec.ts';
import type { Args } from '../../resp/args.ts';
import type { ReplyWriter } from '../../resp/reply-writer.ts';

/** The handler runs only if the server has a topology. */
export function inCluster(handler: SessionHandler): SessionHandler {
  return (session, args, reply) =>
    session.server.topology.read() === null ? reply.error(ERR.NO_CLUSTER) : handler(session, args, reply);
}

function viewOf({ server, nodePort, laddr, isUnixSocket, isTls }: Session): TopologyView {
  const setting = 'cluster-preferred-endpoint-type';
  const topology = server.topology.read()!;
  return new TopologyView(topology, {
    // tools need a line with `myself` on the main port, too
    node: nodePort in topology.nodes ? nodePort : 0,
    ip: isUnixSocket ? '127.0.0.1' : laddr.replace(/^\[|\]?:\d+$/g, ''),
    isTls,
    endpointType: enumWord(setting, server.settings.number(setting)),
  });
}

export function clusterSlots(session: Session, _args: Args, reply: ReplyWriter): void {
  viewOf(session).replySlots(reply);
}

export function clusterShards(session: Session, _args: Args, reply: ReplyWriter): void {
  viewOf(session).replyShards(session.server.replication.figures().head, reply);
}

export function clusterNodes(session: Session, _args: Args, reply: ReplyWriter): void {
  const view = viewOf(session);
  reply.verbatim(view.nodes.map((node) => `${view.lineOf(node)}\n`).join(''), 'txt');
}

export function clusterInfo(session: Session, _args: Args, reply: ReplyWriter): void {
  reply.verbatim(viewOf(session).infoText(), 'txt');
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
