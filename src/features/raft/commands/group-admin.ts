/** Commands that administer or inspect a Raft group. They work on any member. */

import type { SessionHandler } from '../../../engine/api/command-spec.ts';
import type { Session } from '../../../engine/api/session/session.ts';
import type { Args } from '../../../resp/args.ts';
import type { ReplyWriter } from '../../../resp/reply-writer.ts';
import { followersOf, isReachable, leaderOf, leadsAny, membersOf, nodeName, ownId } from '../group-view.ts';
import { type SharedRaftState, STATUS } from '../raft-memory.ts';
import { followerReportsMaster } from '../raft-settings.ts';

export type RaftHandler = (raft: SharedRaftState, session: Session, args: Args, reply: ReplyWriter) => void;

const raftIsOff: SessionHandler = (_session, _args, reply) => reply.error('ERR This instance has Raft disabled');

/** Returns a command handler that runs `handler` with Raft on, and `otherwise` (by default an error) with Raft off. */
export function withRaft(handler: RaftHandler, otherwise = raftIsOff): SessionHandler {
  return (session, args, reply) => {
    const { raft } = session.server.features;
    if (raft === undefined) otherwise(session, args, reply);
    else handler(raft, session, args, reply);
  };
}

const NOT_AT_ONCE = 'ERR The group cannot be changed from a script or a transaction';

/** Runs CLUSTER FORGET. Accepts the node id shown by CLUSTER NODES or the numeric id shown by INFO raft. */
export const forgetMember: RaftHandler = (raft, session, args, reply) => {
  const name = args.text(2);
  const member = membersOf(raft).find(({ id }) => name === nodeName(raft, id) || name === String(id));
  if (member === undefined) return reply.error(`ERR Unknown node ${name}`);
  if (session.isExecuting) return reply.error(NOT_AT_ONCE);
  session.server.control.ask(session, { kind: 'raft', request: { kind: 'forget', node: member.id } });
};

export const takeOver: RaftHandler = (_raft, session, args, reply) => {
  if (args.count > 2)
    return reply.error(
      'ERR CLUSTER FAILOVER has no options with Raft, because a leader always needs the votes of a majority',
    );
  if (session.isExecuting) return reply.error(NOT_AT_ONCE);
  session.server.control.ask(session, { kind: 'raft', request: { kind: 'failover' } });
};

export const describeGroup: RaftHandler = (_raft, session, args, reply) => {
  if (args.count > 3 || (args.count === 3 && !/^(peer|found)$/i.test(args.text(2))))
    return reply.error('ERR syntax error');
  session.server.control.ask(session, { kind: 'raft', request: { kind: args.count === 2 ? 'join' : 'peer' } });
};

/**
 * Writes the reply of ROLE. Follower offsets are reported as -1, because only the Raft thread tracks them. See
 * memberReplication for the other offsets.
 */
export function memberRole({ server }: Session, _args: Args, reply: ReplyWriter): void {
  const { replication: stream } = server;
  const raft = server.features.raft!;
  const { status } = raft.regions[0];
  const leads = leadsAny(raft, ownId(raft));
  if (!leads && !followerReportsMaster(server.settings)) {
    const leader = leaderOf(raft);
    reply.array(5);
    reply.bulkText('slave');
    reply.bulkText(leader?.host ?? '?');
    reply.integer(leader?.port ?? 0);
    reply.bulkText(leader === null ? 'connect' : 'connected');
    return reply.integer(status[STATUS.applied]);
  }
  const followers = leads ? followersOf(raft).filter(({ id }) => isReachable(raft, id)) : [];
  const replicas = stream.replicas.candidates().filter(({ isOnline }) => isOnline);
  reply.array(3);
  reply.bulkText('master');
  reply.integer(stream.isOpen ? stream.headNow() : status[STATUS.committed]);
  reply.array(followers.length + replicas.length);
  for (const { host, port } of followers) reply.bulkTexts([host, String(port), '-1']);
  for (const { ip, port, acked } of replicas) reply.bulkTexts([ip, String(port), String(Math.max(acked, 0))]);
}
