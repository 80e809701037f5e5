/** Commands about the server and whole databases. */

import type { CommandSpec, SessionHandler } from '../../engine/api/command-spec.ts';
import type { CommandDocArgument, FlagName } from '../../engine/api/spec/spec.ts';
import {
  block,
  commandFamily,
  container,
  integer,
  keyArgument,
  NONDETERMINISTIC,
  oneKey,
  oneOf,
  option,
  optional,
  optionalToken,
  several,
  text,
  token,
} from '../../engine/api/spec-parts.ts';
import { dbsizeInView } from '../generic/keys-in-view.ts';
import { monitor } from '../pubsub/pubsub.ts';
import { commandDocs } from './command-docs.ts';
import {
  COMMAND_HELP,
  commandAll,
  commandCount,
  commandGetkeys,
  commandInfo,
  commandList,
} from './command-introspection.ts';
import { CONFIG_HELP, configGetCommand, configResetstat, configRewrite, configSetCommand } from './config-command.ts';
import { dbsize, flushall, flushdb, swapdb } from './flush.ts';
import { helpCommand } from './help-command.ts';
import { info } from './info-command.ts';
import { keyShard } from './key-shard.ts';
import { MEMORY_HELP, memoryUsage } from './memory-command.ts';
import { memoryDoctor, memoryMallocStats, memoryPurge, memoryStats } from './memory-report.ts';
import { bgsave, lastsave, lolwut, shutdown, time } from './server-state.ts';

const command = commandFamily('server');

const ANY_STATE: FlagName[] = ['loading', 'stale'];
const ADMIN: FlagName[] = ['admin', 'noscript', 'loading', 'stale'];

const FLUSH_MODE = optional(oneOf('flush-type', token('ASYNC', '4.0.0'), token('SYNC', '6.2.0')));

function flushCommand(name: string, summary: string, complexity: string, run: CommandSpec['run']): CommandSpec {
  return command(name, '1.0.0', -1, ['write'], [], {
    summary,
    complexity,
    acl: ['keyspace', 'dangerous'],
    history: [
      ['4.0.0', 'Added `ASYNC`.'],
      ['6.2.0', 'Added `SYNC`.'],
    ],
    arguments: [FLUSH_MODE],
    tips: ['request_policy:all_shards', 'response_policy:all_succeeded'],
    reach: 'all',
    freesOnly: true,
    run,
  });
}

function configSubcommand(
  name: string,
  arity: number,
  since: string,
  summary: string,
  complexity: string,
  session: SessionHandler,
  details: Partial<CommandSpec> = {},
): CommandSpec {
  return command(name, since, arity, ADMIN, [], { summary, complexity, session, ...details });
}

const REPORT_TIPS = ['nondeterministic_output', 'request_policy:all_shards', 'response_policy:special'];
const PURGE_TIPS = ['request_policy:all_shards', 'response_policy:all_succeeded'];

/** Describes MEMORY STATS or DOCTOR. */
function memoryReport(name: string, summary: string, session: SessionHandler): CommandSpec {
  return command(name, '4.0.0', 2, [], [], { summary, complexity: 'O(N) for N clients', tips: REPORT_TIPS, session });
}

const PER_PARAMETER = 'O(N) for N parameters';

const CONFIG_SUBCOMMANDS: CommandSpec[] = [
  configSubcommand('get', -3, '2.0.0', 'Shows settings by name or pattern.', PER_PARAMETER, configGetCommand, {
    arguments: [several(text('parameter'))],
    history: [['7.0.0', 'Accepts multiple patterns.']],
  }),
  configSubcommand('set', -4, '2.0.0', 'Changes settings atomically.', PER_PARAMETER, configSetCommand, {
    arguments: [several(block('data', text('parameter'), text('value')))],
    history: [['7.0.0', 'Accepts multiple pairs.']],
    tips: ['request_policy:all_nodes', 'response_policy:all_succeeded'],
  }),
  configSubcommand('resetstat', 2, '2.0.0', 'Resets the statistics.', 'O(1)', configResetstat, {
    tips: ['request_policy:all_nodes', 'response_policy:all_succeeded'],
  }),
  configSubcommand('rewrite', 2, '2.8.0', 'Writes the settings to the configuration file.', 'O(1)', configRewrite, {
    tips: ['request_policy:all_nodes', 'response_policy:all_succeeded'],
  }),
  helpCommand('CONFIG', '5.0.0', 'server', [], CONFIG_HELP),
];

const FULL_COMMAND: CommandDocArgument[] = [text('command'), optional(several(text('arg')))];
const COMMAND_NAMES: CommandDocArgument[] = [optional(several(text('command-name')))];

function commandSubcommand(
  name: string,
  arity: number,
  since: string,
  summary: string,
  complexity: string,
  session: SessionHandler,
  details: Partial<CommandSpec> = {},
): CommandSpec {
  return command(name, since, arity, ANY_STATE, [], { summary, complexity, acl: ['connection'], session, ...details });
}

function getkeysSubcommand(name: string, since: string, withFlags: boolean, summary: string): CommandSpec {
  const session: SessionHandler = (session, args, reply) => commandGetkeys(session, args, withFlags, reply);
  const complexity = 'O(N) for N arguments of the command';
  return commandSubcommand(name, -3, since, summary, complexity, session, { arguments: FULL_COMMAND });
}

const PER_NAMED_COMMAND = 'O(N) for N commands to look up';
const UNORDERED = { tips: ['nondeterministic_output_order'] };

const COMMAND_SUBCOMMANDS: CommandSpec[] = [
  commandSubcommand('count', 2, '2.8.13', 'Counts the commands.', 'O(1)', commandCount),
  commandSubcommand('info', -2, '2.8.13', 'Shows the properties of commands.', PER_NAMED_COMMAND, commandInfo, {
    ...UNORDERED,
    arguments: COMMAND_NAMES,
    history: [['7.0.0', 'Without a name it shows all commands.']],
  }),
  commandSubcommand('docs', -2, '7.0.0', 'Shows the documentation of commands.', PER_NAMED_COMMAND, commandDocs, {
    ...UNORDERED,
    arguments: COMMAND_NAMES,
  }),
  commandSubcommand('list', -2, '7.0.0', 'Lists the names of commands.', 'O(N) for N commands', commandList, {
    ...UNORDERED,
    arguments: [
      option(
        'FILTERBY',
        oneOf(
          'filterby',
          { ...text('module-name'), token: 'MODULE' },
          { ...text('category'), token: 'ACLCAT' },
          { name: 'pattern', type: 'pattern', token: 'PATTERN' },
        ),
      ),
    ],
  }),
  getkeysSubcommand('getkeys', '2.8.13', false, 'Returns the keys in a full command.'),
  getkeysSubcommand('getkeysandflags', '7.0.0', true, 'Returns the keys in a full command, with their access flags.'),
  helpCommand('COMMAND', '5.0.0', 'server', ['connection'], COMMAND_HELP),
];

export const SERVER_COMMANDS: CommandSpec[] = [
  command('dbsize', '1.0.0', 1, ['readonly', 'fast'], [], {
    summary: 'Counts the keys of the database.',
    complexity: 'O(1)',
    acl: ['keyspace'],
    tips: ['request_policy:all_shards', 'response_policy:agg_sum'],
    reach: 'all',
    runsOnClientThread: true,
    run: dbsize,
    runInView: dbsizeInView,
  }),
  {
    ...flushCommand('flushdb', 'Removes all keys of the database.', 'O(N) for N keys of the database', flushdb),
    databases: 'selected',
  },
  {
    ...flushCommand('flushall', 'Removes all keys of all databases.', 'O(N) for N keys of all databases', flushall),
    databases: 'all',
  },
  command('swapdb', '4.0.0', 3, ['write', 'fast'], [], {
    summary: 'Swaps two databases.',
    complexity: 'O(N) for N clients that watch or wait for keys of these databases',
    acl: ['keyspace', 'dangerous'],
    arguments: [integer('index1'), integer('index2')],
    databases: 'arguments',
    reach: 'all',
    freesOnly: true,
    run: swapdb,
  }),
  command('info', '1.0.0', -1, ANY_STATE, [], {
    summary: 'Shows information and statistics about the server.',
    complexity: 'O(1)',
    acl: ['dangerous'],
    history: [['7.0.0', 'Accepts multiple sections.']],
    arguments: [optional(several(text('section')))],
    tips: REPORT_TIPS,
    session: info,
  }),
  // KEYSHARD has no `loading` flag, because the journals' fsync policies are set only after loading.
  command('keyshard', 'skein 0.1.0', 2, ['stale'], [], {
    summary: 'Returns the hash slot, shard and fsync policy of a key on this server.',
    complexity: 'O(1)',
    acl: ['dangerous'],
    arguments: [text('key')],
    tips: NONDETERMINISTIC,
    session: keyShard,
  }),
  container('server', 'config', '2.0.0', 'A container for server configuration commands.', CONFIG_SUBCOMMANDS),
  command('command', '2.8.13', -1, ANY_STATE, [], {
    summary: 'Shows the properties of all commands.',
    complexity: 'O(N) for N commands',
    acl: ['connection'],
    tips: ['nondeterministic_output_order'],
    session: commandAll,
    subcommands: COMMAND_SUBCOMMANDS,
  }),
  command('time', '2.6.0', 1, ['loading', 'stale', 'fast'], [], {
    summary: 'Returns the time of the server.',
    complexity: 'O(1)',
    tips: NONDETERMINISTIC,
    session: time,
  }),
  command('save', '1.0.0', 1, ['admin', 'noscript', 'no_async_loading', 'no_multi'], [], {
    summary: 'Saves a snapshot to the RDB file and replies when it is complete.',
    complexity: 'O(N) for N keys in all databases',
    session: (session) => session.server.control.ask(session, { kind: 'save', how: 'save' }),
  }),
  command('bgsave', '1.0.0', -1, ['admin', 'noscript', 'no_async_loading'], [], {
    summary: 'Saves a snapshot to the RDB file in the background.',
    complexity: 'O(1)',
    history: [
      ['3.2.2', 'Added the `SCHEDULE` option.'],
      ['8.1.0', 'Added the `CANCEL` option.'],
    ],
    arguments: [optional(oneOf('operation', token('SCHEDULE', '3.2.2'), token('CANCEL', '8.1.0')))],
    session: bgsave,
  }),
  command('bgrewriteaof', '1.0.0', 1, ['admin', 'noscript', 'no_async_loading'], [], {
    summary: 'Rewrites the append-only files in the background to compact them.',
    complexity: 'O(1)',
    session: (session) => session.server.control.ask(session, { kind: 'save', how: 'rewrite' }),
  }),
  command('lastsave', '1.0.0', 1, ['loading', 'stale', 'fast'], [], {
    summary: 'Returns the time of the last snapshot.',
    complexity: 'O(1)',
    acl: ['admin', 'dangerous'],
    tips: NONDETERMINISTIC,
    session: lastsave,
  }),
  command('monitor', '1.0.0', 1, ['admin', 'noscript', 'loading', 'stale'], [], {
    summary: 'Streams every command that the server executes.',
    complexity: 'O(1), and O(N) for N monitoring clients with each later command',
    session: monitor,
  }),
  command('lolwut', '5.0.0', -1, ['readonly', 'fast'], [], {
    summary: 'Returns the version.',
    complexity: 'O(1)',
    arguments: [option('VERSION', integer('version'))],
    session: lolwut,
  }),
  command('shutdown', '1.0.0', -1, ['admin', 'noscript', 'loading', 'stale', 'no_multi', 'allow_busy'], [], {
    summary: 'Saves the data and shuts down the server.',
    complexity: 'O(N) for N keys when a snapshot is written, otherwise O(1)',
    history: [
      ['7.0.0', 'Added `NOW`, `FORCE` and `ABORT`.'],
      ['9.0.0', 'Added `SAFE` and `FAILOVER`.'],
    ],
    arguments: [
      optional(oneOf('save-selector', token('NOSAVE'), token('SAVE'))),
      optionalToken('NOW', '7.0.0'),
      optionalToken('FORCE', '7.0.0'),
      optionalToken('SAFE', '9.0.0'),
      optionalToken('FAILOVER', '9.0.0'),
      optionalToken('ABORT', '7.0.0'),
    ],
    duringScript: true,
    session: shutdown,
  }),
  container('server', 'memory', '4.0.0', 'A container for memory diagnostics commands.', [
    command('usage', '4.0.0', -3, ['readonly'], [oneKey(2, 'RO')], {
      summary: 'Returns the memory usage of a key in bytes.',
      complexity: 'O(N) for N samples',
      arguments: [keyArgument(), option('SAMPLES', integer('count'))],
      runsOnClientThread: true,
      run: memoryUsage,
    }),
    memoryReport('stats', 'Shows a breakdown of memory usage.', memoryStats),
    memoryReport('doctor', 'Reports memory problems.', memoryDoctor),
    command('malloc-stats', '4.0.0', 2, [], [], {
      summary: 'Shows allocator statistics for each shard.',
      complexity: 'O(N) for N shards',
      tips: REPORT_TIPS,
      session: memoryMallocStats,
    }),
    command('purge', '4.0.0', 2, [], [], {
      summary: 'Returns free pages to the operating system.',
      complexity: 'O(1)',
      tips: PURGE_TIPS,
      session: memoryPurge,
    }),
    helpCommand('MEMORY', '4.0.0', 'server', [], MEMORY_HELP),
  ]),
];
