/** SLOWLOG, COMMANDLOG, HOTKEYS and LATENCY. */

import type { CommandSpec, SessionHandler } from '../../engine/api/command-spec.ts';
import type { FlagName } from '../../engine/api/spec/spec.ts';
import {
  block,
  commandFamily,
  container,
  integer,
  oneOf,
  option,
  optional,
  optionalToken,
  several,
  text,
  token,
} from '../../engine/api/spec-parts.ts';
import { helpCommand } from './help-command.ts';
import { HOTKEYS_HELP, hotkeysGet, hotkeysReset, hotkeysStart, hotkeysStop } from './hotkeys.ts';
import {
  LATENCY_HELP,
  latencyDoctor,
  latencyGraph,
  latencyHistogram,
  latencyHistory,
  latencyLatest,
  latencyReset,
} from './latency.ts';
import {
  COMMANDLOG_HELP,
  commandlogGet,
  commandlogLen,
  commandlogReset,
  SLOWLOG_HELP,
  slowlogGet,
  slowlogLen,
  slowlogReset,
} from './slowlog.ts';

const command = commandFamily('server');

const SLOWLOG_FLAGS: FlagName[] = ['admin', 'loading', 'stale'];
const LATENCY_FLAGS: FlagName[] = ['admin', 'noscript', 'loading', 'stale'];
const EVENT = text('event');
const ON_ALL_NODES = ['request_policy:all_nodes', 'response_policy:all_succeeded'];
const REPORT = ['nondeterministic_output', 'request_policy:all_nodes', 'response_policy:special'];

function subcommand(
  flags: FlagName[],
  name: string,
  arity: number,
  since: string,
  summary: string,
  complexity: string,
  session: SessionHandler,
  details: Partial<CommandSpec> = {},
): CommandSpec {
  return command(name, since, arity, flags, [], { summary, complexity, session, ...details });
}

const SLOWLOG_SUBCOMMANDS: CommandSpec[] = [
  command('get', '2.2.12', -2, SLOWLOG_FLAGS, [], {
    summary: 'Shows the newest entries of the slow log.',
    complexity: 'O(N) for N entries',
    arguments: [optional(integer('count'))],
    history: [['4.0.0', 'Added the address and name of the client.']],
    tips: ['request_policy:all_nodes', 'nondeterministic_output'],
    session: slowlogGet,
  }),
  subcommand(SLOWLOG_FLAGS, 'len', 2, '2.2.12', 'Counts the entries of the slow log.', 'O(1)', slowlogLen, {
    tips: ['request_policy:all_nodes', 'response_policy:agg_sum', 'nondeterministic_output'],
  }),
  subcommand(SLOWLOG_FLAGS, 'reset', 2, '2.2.12', 'Clears the slow log.', 'O(N) for N entries', slowlogReset, {
    tips: ON_ALL_NODES,
  }),
  helpCommand('SLOWLOG', '6.2.0', 'server', [], SLOWLOG_HELP),
];

const LOG_TYPE = oneOf('type', token('SLOW'), token('LARGE-REQUEST'), token('LARGE-REPLY'));

const COMMANDLOG_SUBCOMMANDS: CommandSpec[] = [
  subcommand(
    SLOWLOG_FLAGS,
    'get',
    4,
    '8.1.0',
    'Shows the newest entries of a command log.',
    'O(N) for N entries',
    commandlogGet,
    {
      arguments: [integer('count'), LOG_TYPE],
      tips: ['request_policy:all_nodes', 'nondeterministic_output'],
    },
  ),
  subcommand(SLOWLOG_FLAGS, 'len', 3, '8.1.0', 'Counts the entries of a command log.', 'O(1)', commandlogLen, {
    arguments: [LOG_TYPE],
    tips: ['request_policy:all_nodes', 'response_policy:agg_sum', 'nondeterministic_output'],
  }),
  subcommand(SLOWLOG_FLAGS, 'reset', 3, '8.1.0', 'Clears a command log.', 'O(N) for N entries', commandlogReset, {
    arguments: [LOG_TYPE],
    tips: ON_ALL_NODES,
  }),
  helpCommand('COMMANDLOG', '8.1.0', 'server', [], COMMANDLOG_HELP),
];

const HOTKEYS_FLAGS: FlagName[] = ['admin', 'noscript'];
const ON_ONE_NODE = { tips: ['request_policy:special'] };
const HOTKEYS_START = {
  ...ON_ONE_NODE,
  arguments: [
    block('metrics', token('METRICS'), integer('count'), optionalToken('CPU'), optionalToken('NET')),
    option('COUNT', integer('keys')),
    option('DURATION', integer('seconds')),
    option('SAMPLE', integer('ratio')),
    option('SLOTS', block('slots', integer('count'), several(integer('slot')))),
  ],
};

const HOTKEYS_SUBCOMMANDS: CommandSpec[] = [
  subcommand(HOTKEYS_FLAGS, 'start', -2, '8.6.0', 'Starts tracking hot keys.', 'O(1)', hotkeysStart, HOTKEYS_START),
  subcommand(HOTKEYS_FLAGS, 'stop', 2, '8.6.0', 'Stops tracking hot keys.', 'O(1)', hotkeysStop, ON_ONE_NODE),
  subcommand(HOTKEYS_FLAGS, 'reset', 2, '8.6.0', 'Discards the tracking results.', 'O(1)', hotkeysReset, ON_ONE_NODE),
  subcommand(HOTKEYS_FLAGS, 'get', 2, '8.6.0', 'Shows the hot keys.', 'O(N) for N tracked keys', hotkeysGet, {
    tips: ['nondeterministic_output', 'request_policy:special', 'response_policy:special'],
  }),
  helpCommand('HOTKEYS', '8.6.1', 'server', [], HOTKEYS_HELP),
];

const LATENCY_SUBCOMMANDS: CommandSpec[] = [
  subcommand(LATENCY_FLAGS, 'doctor', 2, '2.8.13', 'Returns a latency report with advice.', 'O(1)', latencyDoctor, {
    tips: REPORT,
  }),
  subcommand(LATENCY_FLAGS, 'graph', 3, '2.8.13', 'Returns a latency graph for an event.', 'O(1)', latencyGraph, {
    arguments: [EVENT],
    tips: REPORT,
  }),
  subcommand(LATENCY_FLAGS, 'history', 3, '2.8.13', 'Shows the samples of an event.', 'O(1)', latencyHistory, {
    arguments: [EVENT],
    tips: REPORT,
  }),
  subcommand(LATENCY_FLAGS, 'latest', 2, '2.8.13', 'Shows the last sample of each event.', 'O(1)', latencyLatest, {
    tips: REPORT,
  }),
  subcommand(LATENCY_FLAGS, 'reset', -2, '2.8.13', 'Clears the latency samples.', 'O(1)', latencyReset, {
    arguments: [optional(several(EVENT))],
    tips: ON_ALL_NODES,
  }),
  command('histogram', '7.0.0', -2, LATENCY_FLAGS, [], {
    summary: 'Returns cumulative latency histograms of commands.',
    complexity: 'O(N) for N commands',
    arguments: [optional(several(text('command')))],
    tips: REPORT,
    session: latencyHistogram,
  }),
  helpCommand('LATENCY', '2.8.13', 'server', [], LATENCY_HELP),
];

export const LATENCY_COMMANDS: CommandSpec[] = [
  container('server', 'slowlog', '2.2.12', 'A container for slow log commands.', SLOWLOG_SUBCOMMANDS),
  container(
    'server',
    'commandlog',
    '8.1.0',
    'A container for the logs of slow commands, large requests and large replies.',
    COMMANDLOG_SUBCOMMANDS,
  ),
  container('server', 'hotkeys', '8.6.0', 'A container for hot key tracking commands.', HOTKEYS_SUBCOMMANDS),
  container('server', 'latency', '2.8.13', 'A container for latency diagnostics commands.', LATENCY_SUBCOMMANDS),
];
