/** Declares CLUSTER, ASKING, READONLY and READWRITE. They need cluster mode, `cluster-ports` or Raft. */

import { helpCommand } from '../../../commands/server/help-command.ts';
import type { CommandSpec, SessionHandler } from '../../../engine/api/command-spec.ts';
import type { Session } from '../../../engine/api/session/session.ts';
import type { FlagName } from '../../../engine/api/spec/spec.ts';
import {
  block,
  commandFamily,
  container,
  deprecated,
  integer,
  NONDETERMINISTIC,
  oneOf,
  option,
  optional,
  several,
  text,
  token,
} from '../../../engine/api/spec-parts.ts';
import { describeGroup, forgetMember, type RaftHandler, takeOver, withRaft } from '../../raft/commands/group-admin.ts';
import { readOnly, readWrite } from '../../raft/commands/read-choice.ts';
import { MIGRATION_COMMANDS } from '../slot-migration/migration-commands.ts';
import {
  type BusRequestParser,
  busRequestHandler,
  noArgumentParser,
  nodeIdParser,
  parseConfigEpoch,
  parseFailover,
  parseMeet,
  parseReplicate,
  parseReset,
  parseSetSlot,
  slotListParser,
  withBus,
} from './cluster-changes.ts';
import { CLUSTERSCAN } from './cluster-scan.ts';
import {
  clusterInfo,
  clusterLinks,
  clusterMyId,
  clusterMyShardId,
  clusterNodes,
  clusterReplicas,
  clusterShards,
  clusterSlots,
  inCluster,
} from './cluster-topology.ts';
import { FLUSHSLOT, ignoredFromMaster, SYNCSLOTS, TRIMSLOTS } from './foreign-slot-commands.ts';
import { askNext, replicaReads } from './redirect-options.ts';
import { countKeysInSlot, getKeysInSlot, keySlot, shardOfSlotArgument } from './slot-keys.ts';
import { slotStats } from './slot-stats.ts';

declare module '../../../engine/api/spec/spec.ts' {
  interface FeatureCommandGroups {
    cluster: true;
  }
}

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
  return command(name, since, 2, ['loading', 'stale'], [], { ...usual, ...details });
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
    history: [
      ['4.0.0', 'Added node IDs.'],
      ['7.0.0', 'Added additional addresses of the nodes.'],
    ],
    ...deprecated('7.0.0', '`CLUSTER SHARDS`'),
  }),
  report('shards', '7.0.0', 'Lists the masters with their slots and replicas.', clusterShards),
  report('nodes', '3.0.0', 'Describes each node in a line.', clusterNodes),
  report('info', '3.0.0', 'Returns the state of the cluster.', clusterInfo),
  report('myid', '3.0.0', 'Returns the id of this node.', clusterMyId, { tips: [] }),
  report('myshardid', '7.2.0', 'Returns the id that a master shares with its replicas.', clusterMyShardId),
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
    databases: 'selected',
    run: countKeysInSlot,
  }),
  command('getkeysinslot', '3.0.0', 4, ['stale'], [], {
    ...IN_SLOT,
    summary: 'Lists keys of a slot.',
    arguments: [SLOT, integer('count')],
    tips: NONDETERMINISTIC,
    databases: 'selected',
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
      server.features.raft === undefined
        ? 'the nodes of cluster-ports are threads of one server'
        : 'the nodes are a Raft group';
    reply.error(`ERR CLUSTER ${name.toUpperCase()} is not supported: ${reason}`);
  });
}

/** Declares a subcommand that the cluster thread executes. `ofRaft` is the subcommand's handler in a Raft group. */
function change(
  name: string,
  arity: number,
  summary: string,
  parse: BusRequestParser,
  { ofRaft, ...details }: Partial<CommandSpec> & { ofRaft?: RaftHandler } = {},
): CommandSpec {
  const otherwise = ofRaft === undefined ? unsupported(name) : withRaft(ofRaft, unsupported(name));
  const usual = {
    summary,
    complexity: 'O(N) for N nodes and slots',
    session: withBus(busRequestHandler(parse), otherwise),
  };
  return command(name, '3.0.0', arity, ['admin', 'stale', 'no_async_loading'], [], { ...usual, ...details });
}

const OF_SLOTS = { arguments: [several(SLOT)] };
const OF_RANGES = { since: '7.0.0', arguments: [several(block('range', integer('start-slot'), integer('end-slot')))] };
const SLOT_STATES = ['importing', 'migrating', 'node'].map((name) => ({ ...text(name), token: name.toUpperCase() }));

const OF_BUS: CommandSpec[] = [
  change('addslots', -3, 'Assigns unassigned slots to this node.', slotListParser('addslots', 1), OF_SLOTS),
  change(
    'addslotsrange',
    -4,
    'Assigns ranges of unassigned slots to this node.',
    slotListParser('addslots', 2),
    OF_RANGES,
  ),
  change('bumpepoch', 2, 'Gives this node the highest config epoch.', noArgumentParser('bumpepoch'), {
    tips: NONDETERMINISTIC,
  }),
  change(
    'count-failure-reports',
    3,
    'Counts the failure reports about a node.',
    nodeIdParser('count-failure-reports'),
    {
      ...OF_NODE,
      tips: NONDETERMINISTIC,
    },
  ),
  change('delslots', -3, 'Marks slots as unassigned.', slotListParser('delslots', 1), OF_SLOTS),
  change('delslotsrange', -4, 'Marks ranges of slots as unassigned.', slotListParser('delslots', 2), OF_RANGES),
  change('failover', -2, 'Promotes this replica to master or, with Raft, to leader.', parseFailover, {
    arguments: [optional(oneOf('options', token('FORCE'), token('TAKEOVER')))],
    ofRaft: takeOver,
  }),
  change('flushslots', 2, 'Marks all slots of this node as unassigned.', noArgumentParser('flushslots')),
  change('forget', 3, 'Removes a node from the cluster or Raft group.', nodeIdParser('forget'), {
    arguments: [NODE_ID],
    ofRaft: forgetMember,
  }),
  report('links', '7.0.0', 'Lists the cluster bus links.', withBus(clusterLinks, unsupported('links'))),
  change('meet', -4, 'Connects this node with the cluster of another one.', parseMeet, {
    arguments: [text('ip'), integer('port'), optional(integer('cluster-bus-port'), '4.0.0')],
    history: [['4.0.0', 'Added the cluster bus port argument.']],
  }),
  change('replicate', -3, 'Makes this node a replica of a master, or with NO ONE an empty master.', parseReplicate, {
    arguments: [oneOf('master', NODE_ID, { ...block('no-one', token('NO'), token('ONE')), since: '9.0.0' })],
    history: [['9.0.0', 'Added `NO ONE`.']],
  }),
  change('reset', -2, 'Forgets all slots and other nodes. HARD also resets the ID and epochs.', parseReset, {
    arguments: [optional(oneOf('reset-type', token('HARD'), token('SOFT')))],
    flags: ['admin', 'noscript', 'stale'],
  }),
  change('saveconfig', 2, 'Writes the state of the cluster to its file.', noArgumentParser('saveconfig')),
  change('set-config-epoch', 3, 'Sets the config epoch of a new node.', parseConfigEpoch, {
    arguments: [integer('config-epoch')],
  }),
  change('setslot', -4, 'Starts, completes or cancels the migration of a slot.', parseSetSlot, {
    arguments: [
      SLOT,
      oneOf('subcommand', ...SLOT_STATES, token('STABLE')),
      option('TIMEOUT', integer('timeout'), '8.0.0'),
    ],
    history: [['8.0.0', 'Added `TIMEOUT`.']],
  }),
];

const OF_RAFT: CommandSpec[] = [
  command('raft-join', 'skein 0.1.0', -2, ['admin', 'noscript', 'loading', 'stale'], [], {
    summary: 'With Raft: returns the information that a new node needs to join the group.',
    complexity: 'O(1)',
    docFlags: ['syscmd'],
    session: withRaft(describeGroup),
  }),
];

function helpLines({ name, summary, arguments: parts = [] }: CommandSpec): string[] {
  return [[name.toUpperCase(), ...parts.map((part) => `<${part.name}>`)].join(' '), `    ${summary}`];
}

const HELP = helpCommand(
  'CLUSTER',
  '5.0.0',
  'cluster',
  [],
  [...REPORTS, ...OF_BUS, FLUSHSLOT, ...MIGRATION_COMMANDS, ...OF_RAFT].flatMap(helpLines),
);

/**
 * Declares a command that suppresses redirections (ASKING, READONLY, READWRITE). With cluster-ports the command only
 * replies OK, because every node serves every key.
 */
function redirectOption(
  name: string,
  flags: FlagName[],
  summary: string,
  change: (session: Session) => void,
  ofRaft?: RaftHandler,
): CommandSpec {
  const ignore = inCluster((_session, _args, reply) => reply.ok());
  const accept: SessionHandler = (session, args, reply) => {
    if (session.server.placement?.splitsBySlot !== true) return ignore(session, args, reply);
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
    ...OF_BUS.map(ignoredFromMaster),
    ...MIGRATION_COMMANDS,
    FLUSHSLOT,
    ignoredFromMaster(SYNCSLOTS),
    { ...HELP, session: inCluster(HELP.session!) },
  ]),
  CLUSTERSCAN,
  TRIMSLOTS,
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
