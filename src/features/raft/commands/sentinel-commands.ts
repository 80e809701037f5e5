/**
 * The SENTINEL subcommands that clients use for discovery. Every member of a Raft group answers them, and reports the
 * leader of region 0 as the master.
 */

import { helpCommand } from '../../../commands/server/help-command.ts';
import type { CommandSpec, SessionHandler } from '../../../engine/api/command-spec.ts';
import type { Session } from '../../../engine/api/session/session.ts';
import type { FlagName } from '../../../engine/api/spec/spec.ts';
import { unknownCommandError } from '../../../engine/api/spec/unknown-commands.ts';
import { container, sessionCommandFamily, text } from '../../../engine/api/spec-parts.ts';
import type { Args } from '../../../resp/args.ts';
import type { ReplyWriter } from '../../../resp/reply-writer.ts';
import type { Member } from '../core/raft-types.ts';
import { isReachable, leaderOf, membersOf, nodeName, ownId } from '../group-view.ts';
import { type SharedRaftState, STATUS } from '../raft-memory.ts';
import { type RaftHandler, withRaft } from './group-admin.ts';

type Fields = Record<string, string | number>;

function replyFields(fields: Fields, reply: ReplyWriter): void {
  const entries = Object.entries(fields);
  reply.map(entries.length);
  for (const word of entries.flat()) reply.bulkText(String(word));
}

function replyList(list: readonly Fields[], reply: ReplyWriter): void {
  reply.array(list.length);
  for (const fields of list) replyFields(fields, reply);
}

function nodeFields(raft: SharedRaftState, { id, host, port }: Member, role: string): Fields {
  const flags = isReachable(raft, id) ? role : `s_down,${role},disconnected`;
  return { name: `${host}:${port}`, ip: host, port, runid: nodeName(raft, id), flags };
}

function masterFields(raft: SharedRaftState, session: Session, leader: Member): Fields {
  const members = membersOf(raft);
  return {
    ...nodeFields(raft, leader, 'master'),
    name: session.server.settings.text('raft-name'),
    'role-reported': 'master',
    'config-epoch': raft.regions[0].status[STATUS.term],
    'num-slaves': members.length - 1,
    'num-other-sentinels': members.length - 1,
    quorum: (members.filter(({ isVoter }) => isVoter).length >> 1) + 1,
  };
}

function namesGroup(session: Session, args: Args): boolean {
  return args.text(2) === session.server.settings.text('raft-name');
}

function named(handler: RaftHandler): RaftHandler {
  return (raft, session, args, reply) =>
    namesGroup(session, args) ? handler(raft, session, args, reply) : reply.error('ERR No such master with that name');
}

const address: RaftHandler = (raft, session, args, reply) => {
  const leader = leaderOf(raft);
  if (leader === null || !namesGroup(session, args)) reply.nullArray();
  else reply.bulkTexts([leader.host, String(leader.port)]);
};

const masters: RaftHandler = (raft, session, _args, reply) => {
  const leader = leaderOf(raft);
  replyList(leader === null ? [] : [masterFields(raft, session, leader)], reply);
};

const master = named((raft, session, _args, reply) => {
  const leader = leaderOf(raft);
  if (leader === null) reply.error('CLUSTERDOWN The group has no leader');
  else replyFields(masterFields(raft, session, leader), reply);
});

const replicas = named((raft, _session, _args, reply) => {
  const leader = leaderOf(raft);
  const link = {
    'role-reported': 'slave',
    'master-link-status': leader === null ? 'err' : 'ok',
    'master-host': leader?.host ?? '?',
    'master-port': leader?.port ?? 0,
  };
  const others = membersOf(raft).filter(({ id }) => id !== leader?.id);
  replyList(
    others.map((member) => ({ ...nodeFields(raft, member, 'slave'), ...link })),
    reply,
  );
});

const sentinels = named((raft, _session, _args, reply) => {
  const others = membersOf(raft).filter(({ id }) => id !== ownId(raft));
  replyList(
    others.map((member) => nodeFields(raft, member, 'sentinel')),
    reply,
  );
});

const handOver = named((_raft, session) =>
  session.server.control.ask(session, { kind: 'raft', request: { kind: 'hand-over' } }),
);

const myId: RaftHandler = (raft, _session, _args, reply) => reply.bulkText(nodeName(raft, ownId(raft)));

/** Replies "unknown command" if Raft is off. Clients use this error to distinguish a server from a Sentinel. */
const unknown: SessionHandler = (_session, args, reply) => reply.error(unknownCommandError(args));

const SINCE = 'skein 0.1.0';
const FLAGS: FlagName[] = ['noscript', 'loading', 'stale'];
const subcommand = sessionCommandFamily('server');

function question(name: string, arity: 2 | 3, summary: string, handler: RaftHandler, flags = FLAGS): CommandSpec {
  const details = arity === 3 ? { arguments: [text('master-name')] } : {};
  return subcommand(name, SINCE, arity, flags, summary, withRaft(handler, unknown), details);
}

const QUESTIONS = [
  question('get-master-addr-by-name', 3, 'Returns the address of the leader.', address),
  question('master', 3, 'Describes the leader.', master),
  question('masters', 2, 'Describes the leader, in a list.', masters),
  question('replicas', 3, 'Describes the followers.', replicas),
  question('slaves', 3, 'Describes the followers.', replicas),
  question('sentinels', 3, 'Describes the other members.', sentinels),
  question('myid', 2, 'Returns the id of this node.', myId),
  question('failover', 3, 'Makes another member the leader.', handOver, ['admin', ...FLAGS]),
];

const HELP_LINES = QUESTIONS.flatMap(({ name, arity, summary }) => [
  name.toUpperCase() + (arity === 3 ? ' <master-name>' : ''),
  `    ${summary}`,
]);

export const SENTINEL_COMMANDS: CommandSpec[] = [
  container('server', 'sentinel', SINCE, 'Container of commands for Sentinel clients of a Raft group.', [
    ...QUESTIONS,
    helpCommand('SENTINEL', SINCE, 'server', [], HELP_LINES),
  ]),
];
