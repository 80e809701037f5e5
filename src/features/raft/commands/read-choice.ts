/** CLIENT CONSISTENCY, CLIENT TOKEN, READONLY and READWRITE. */
import { ERR } from '../../../engine/api/errors.ts';
import { longArgument } from '../../../engine/api/integer-arguments.ts';
import type { Session } from '../../../engine/api/session/session.ts';
import type { ReplyWriter } from '../../../resp/reply-writer.ts';
import { followerServes, parseToken, tokenOf } from '../follower-reads.ts';
import { dataAgeMs, openRegions, ownId } from '../group-view.ts';
import { raftClient } from '../raft-client.ts';
import { READ_MODE, type SharedRaftState, STATUS } from '../raft-memory.ts';
import type { RaftHandler } from './group-admin.ts';

const MODE_NAMES = Object.keys(READ_MODE);

/**
 * Replies with the connection's read mode, the node that would now serve a read in region 0, and the staleness of that
 * node's data.
 */
function replyChoice(raft: SharedRaftState, session: Session, reply: ReplyWriter): void {
  const { settings, uptimeMs } = session.server;
  const [region] = raft.regions;
  const isHere = followerServes(raft, region, raftClient(session), uptimeMs());
  reply.map(3);
  reply.bulkText('mode');
  reply.bulkText(
    raftClient(session).readMode === READ_MODE.standard
      ? settings.text('raft-reads')
      : MODE_NAMES[raftClient(session).readMode],
  );
  reply.bulkText('node');
  reply.integer(isHere ? ownId(raft) : region.status[STATUS.leader]);
  reply.bulkText('age');
  reply.integer(isHere ? dataAgeMs(region, uptimeMs()) : 0);
}

export const clientConsistency: RaftHandler = (raft, session, args, reply) => {
  if (args.count === 2) return replyChoice(raft, session, reply);
  const mode = MODE_NAMES.indexOf(args.text(2).toLowerCase());
  if (mode <= READ_MODE.standard || args.count !== (mode >= READ_MODE.stale ? 4 : 3)) return reply.error(ERR.SYNTAX);
  if (mode === READ_MODE.stale) {
    const ms = longArgument(args, 3, reply);
    if (Number.isNaN(ms)) return;
    if (ms < 0) return reply.error(ERR.NOT_POSITIVE);
    raftClient(session).staleMs = ms;
  } else if (mode === READ_MODE.after) {
    if (parseToken(args.text(3)) === null) return reply.error('ERR invalid token');
    raftClient(session).afterToken = args.text(3);
  }
  raftClient(session).readMode = mode;
  reply.ok();
};

/**
 * Runs CLIENT TOKEN. The proxy (src/features/raft/proxy) routes it to a node whose commit indexes cover the
 * connection's earlier writes.
 */
export const clientToken: RaftHandler = (raft, _session, _args, reply) => reply.bulkText(tokenOf(openRegions(raft)));

export const readOnly: RaftHandler = (_raft, session, _args, reply) => {
  raftClient(session).readMode = READ_MODE.stale;
  raftClient(session).staleMs = session.server.settings.number('raft-max-staleness');
  reply.ok();
};

export const readWrite: RaftHandler = (_raft, session, _args, reply) => {
  raftClient(session).readMode = READ_MODE.standard;
  reply.ok();
};
