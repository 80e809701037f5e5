/** CLUSTER, ASKING, READONLY and READWRITE. Without `cluster-ports` or Raft they reply like a Redis server with `cluster-enabled no`. */

import type { Session } from '../../command-api/session.ts';
import type { CommandDocArgument, CommandSpec, FlagName, SessionHandler } from '../../command-api/spec.ts';
import {
  block,
  commandFamily,
  container,
  deprecated,
  integer,
  NONDETERMINISTIC,
  oneOf,
  optional,
  several,
  text,
  token,
} from '../../command-api/spec-parts.ts';
import { describeGroup, forgetMember, type RaftHandler, takeOver, withRaft } from '../raft/group-admin.ts';
import { readOnly, readWrite } from '../raft/read-choice.ts';
import { helpCommand } from '../server/help-command.ts';
import {
  clusterInfo,
  clusterMyId,
  clusterMyShardId,
  clusterNodes,
  clusterReplicas,
  clusterShards,
  clusterSlots,
  inCluster,
} from './cluster-topology.ts';
import { askNext, replicaReads } from './redirect-options.ts';
import { countKeysInSlot, getKeysInSlot, keySlot, shardOfSlotArgument } from './slot-keys.ts';
import { slotStats } from './slot-stats.ts';

const command = commandFamily('cluster');
const SLOT = integer('slot');
const NODE_ID = text('node-id');

function report(
  name: string,
  since: string,
  summary: string,
  handler: SessionHandler,
  details: Partial<CommandSpec> = {},
): CommandSpec {
  const usual = { summary, complexity: 'O(N) for N nodes', tips: NONDETERMINISTIC, session: inCluster(handler) };
  return command(name, since, 2, ['stale'], [], { ...usual, ...details });
}

const OF_NODE: Partial<CommandSpec> = { arity: 3, flags: ['admin', 'stale'], arguments: [NODE_ID] };
const IN_SLOT = {
  complexity: "O(N) for N keys in the slot's shard",
  reach: 'chosen',
  shardChoice: shardOfSlotArgument,
  runsOnClientThread: true,
} as const;

const ORDER_OPTIONS = [
  optional({ ...integer('limit'), token: 'LIMIT' }),
  optional(oneOf('order', token('ASC'), token('DESC'))),
];

const REPORTS: CommandSpec[] = [
  report('slots', '3.0.0', 'Lists the ranges of slots with their nodes.', clusterSlots, {
    flags: ['loading', 'stale'],
    history: [
      ['4.0.0', 'Has the ids of the nodes.'],
      ['7.0.0', 'Has their other addresses.'],
    ],
    ...deprecated('7.0.0', '`CLUSTER SHARDS`'),
  }),
  report('shards', '7.0.0', 'Lists the masters with their slots and replicas.', clusterShards, {
    flags: ['loading', 'stale'],
  }),
  report('nodes', '3.0.0', 'Describes each node in a line.', clusterNodes),
  report('info', '3.0.0', 'Returns the state of the cluster.', clusterInfo),
  report('myid', '3.0.0', 'Returns the id of this node.', clusterMyId, { tips: [] }),
  report('myshardid', '7.2.0', 'Returns the id that a master shares with its replicas.', clusterMyShardId, {
    flags: ['loading', 'stale'],
  }),
  report('replicas', '5.0.0', 'Lists the replicas of a master.', clusterReplicas, OF_NODE),
  report('slaves', '3.0.0', 'Lists the replicas of a master.', clusterReplicas, {
    ...OF_NODE,
    ...deprecated('5.0.0', '`CLUSTER REPLICAS`'),
  }),
  command('keyslot', '3.0.0', 3, ['stale'], [], {
    summary: 'Returns the slot of a key.',
    complexity: 'O(N) in the length of the key',
    arguments: [text('key')],
    session: inCluster(keySlot),
  }),
  command('countkeysinslot', '3.0.0', 3, ['stale'], [], {
    ...IN_SLOT,
    summary: 'Counts the keys of a slot.',
    arguments: [SLOT],
    run: countKeysInSlot,
  }),
  command('getkeysinslot', '3.0.0', 4, ['stale'], [], {
    ...IN_SLOT,
    summary: 'Lists keys of a slot.',
    arguments: [SLOT, integer('count')],
    tips: NONDETERMINISTIC,
    run: getKeysInSlot,
  }),
  command('slot-stats', '8.2.0', -4, ['loading', 'stale'], [], {
    summary: 'Returns the keys, time and traffic of slots.',
    complexity: 'O(N) for N keys in the shards of the slots',
    arguments: [
      oneOf(
        'filter',
        { ...block('slotsrange', integer('start-slot'), integer('end-slot')), token: 'SLOTSRANGE' },
        { ...block('orderby', text('metric'), ...ORDER_OPTIONS), token: 'ORDERBY' },
      ),
    ],
    tips: [...NONDETERMINISTIC, 'request_policy:all_shards'],
    reach: 'all',
    runsOnClientThread: true,
    run: slotStats,
  }),
];

function unsupported(name: string): SessionHandler {
  return inCluster(({ server }, _args, reply) => {
    const reason =
      server.raft === null ? 'the nodes of cluster-ports are threads of one server' : 'the nodes are a Raft group';
    reply.error(`ERR CLUSTER ${name.toUpperCase()} is not supported: ${reason}`);
  });
}

/** A subcommand that needs the bus between the processes of a Redis Cluster. */
function refused(
  name: string,
  arity: number,
  parts: CommandDocArgument[],
  details: Partial<CommandSpec> = {},
): CommandSpec {
  return command(name, '3.0.0', arity, ['admin', 'stale', 'no_async_loading'], [], {
    summary: 'Not supported: it needs the cluster bus.',
    complexity: 'O(1)',
    session: unsupported(name),
    ...(parts.length > 0 ? { arguments: parts } : {}),
    ...details,
  });
}

const RANGES = several(block('range', integer('start-slot'), integer('end-slot')));
const SLOT_STATES = ['importing', 'migrating', 'node'].map((name) => ({ ...text(name), token: name.toUpperCase() }));

const REFUSED: CommandSpec[] = [
  refused('addslots', -3, [several(SLOT)]),
  refused('addslotsrange', -4, [RANGES], { since: '7.0.0' }),
  refused('bumpepoch', 2, [], { tips: NONDETERMINISTIC }),
  refused('count-failure-reports', 3, [NODE_ID], { flags: ['admin', 'stale'], tips: NONDETERMINISTIC }),
  refused('delslots', -3, [several(SLOT)]),
  refused('delslotsrange', -4, [RANGES], { since: '7.0.0' }),
  refused('flushslots', 2, []),
  refused('links', 2, [], { since: '7.0.0', flags: ['stale'], tips: NONDETERMINISTIC }),
  refused('meet', -4, [text('ip'), integer('port'), optional(integer('cluster-bus-port'), '4.0.0')], {
    history: [['4.0.0', 'Takes the port of the bus.']],
  }),
  refused('replicate', 3, [NODE_ID]),
  refused('reset', -2, [optional(oneOf('reset-type', token('HARD'), token('SOFT')))], {
    flags: ['admin', 'noscript', 'stale'],
  }),
  refused('saveconfig', 2, []),
  refused('set-config-epoch', 3, [integer('config-epoch')]),
  refused('setslot', -4, [SLOT, oneOf('subcommand', ...SLOT_STATES, token('STABLE'))]),
];

const OF_RAFT: CommandSpec[] = [
  refused('failover', -2, [optional(oneOf('options', token('FORCE'), token('TAKEOVER')))], {
    summary: 'With Raft: makes this node the leader.',
    session: withRaft(takeOver, unsupported('failover')),
  }),
  refused('forget', 3, [NODE_ID], {
    summary: 'With Raft: removes a member from the group.',
    session: withRaft(forgetMember, unsupported('forget')),
  }),
  command('raft-join', 'skein 0.1.0', 2, ['admin', 'noscript', 'loading', 'stale'], [], {
    summary: 'With Raft: tells a new node what it needs to join the group.',
    complexity: 'O(1)',
    docFlags: ['syscmd'],
    session: withRaft(describeGroup),
  }),
];

function helpLines({ name, summary, arguments: parts = [] }: CommandSpec): string[] {
  return [[name.toUpperCase(), ...parts.map((part) => `<${part.name}>`)].join(' '), `    ${summary}`];
}

const HELP = helpCommand('CLUSTER', '5.0.0', 'cluster', [], [...REPORTS, ...OF_RAFT].flatMap(helpLines));

/** These commands prevent redirects. With cluster-ports every node serves every key, so they have nothing to change. */
function redirectOption(
  name: string,
  flags: FlagName[],
  summary: string,
  change: (session: Session) => void,
  ofRaft?: RaftHandler,
): CommandSpec {
  const ignore = inCluster((_session, _args, reply) => reply.ok());
  const accept: SessionHandler = (session, args, reply) => {
    if (session.server.slots === null) return ignore(session, args, reply);
    change(session);
    reply.ok();
  };
  const session = ofRaft === undefined ? accept : withRaft(ofRaft, accept);
  return command(name, '3.0.0', 1, flags, [], { summary, complexity: 'O(1)', acl: ['connection'], session });
}

export const CLUSTER_COMMANDS: CommandSpec[] = [
  container('cluster', 'cluster', '3.0.0', 'Container of commands about the cluster.', [
    ...REPORTS,
    ...OF_RAFT,
    ...REFUSED,
    { ...HELP, session: inCluster(HELP.session!) },
  ]),
  redirectOption('asking', ['fast'], 'Allows the next command on a slot that is being imported.', askNext),
  redirectOption(
    'readonly',
    ['loading', 'stale', 'fast'],
    'Allows reads from a replica on this connection.',
    replicaReads(true),
    readOnly,
  ),
  redirectOption(
    'readwrite',
    ['loading', 'stale', 'fast'],
    'Ends the effect of READONLY.',
    replicaReads(false),
    readWrite,
  ),
];
