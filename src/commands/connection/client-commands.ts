/** The subcommands of CLIENT. */

import type { CommandSpec } from '../../engine/api/command-spec.ts';
import type { CommandDocArgument, FlagName } from '../../engine/api/spec/spec.ts';
import {
  commandFamily,
  integer,
  NONDETERMINISTIC,
  oneOf,
  option,
  optional,
  optionalToken,
  sessionCommandFamily,
  several,
  text,
  token,
} from '../../engine/api/spec-parts.ts';
import { helpCommand } from '../server/help-command.ts';
import {
  CLIENT_HELP,
  clientCapa,
  clientGetname,
  clientId,
  clientInfo,
  clientList,
  clientMaintNotifications,
  clientNoEvict,
  clientNoTouch,
  clientReply,
  clientSetinfo,
  clientSetname,
} from './client.ts';
import { clientKill } from './client-kill.ts';
import { clientOnce, clientSnapshot } from './client-modes.ts';
import { clientPause, clientUnpause } from './client-pause.ts';
import { clientCaching, clientGetredir, clientTracking, clientTrackinginfo } from './client-tracking.ts';
import { clientUnblock } from './client-unblock.ts';

const OWN: FlagName[] = ['noscript', 'loading', 'stale'];
const ADMIN: FlagName[] = ['admin', 'noscript', 'loading', 'stale'];

const command = commandFamily('connection', 'connection');
const subcommand = sessionCommandFamily('connection', 'connection');

const PER_CONNECTION = 'O(N) for N connections';
const ON_OFF = oneOf('enabled', token('ON'), token('OFF'));

function typeOption(word: string, since?: string): CommandDocArgument {
  const types = ['NORMAL', 'MASTER', 'PRIMARY', 'SLAVE', 'REPLICA', 'PUBSUB'];
  return option(word, oneOf('client-type', ...types.map((type) => token(type))), since);
}

const address = (word: string, since?: string): CommandDocArgument => ({
  ...option(word, text(word.toLowerCase()), since),
  display: 'ip:port',
});

/** The filter options that CLIENT LIST and CLIENT KILL share, each also in its negated NOT- form. */
const FILTERS: CommandDocArgument[] = ['', 'NOT-'].flatMap((not) => [
  typeOption(`${not}TYPE`, '2.8.12'),
  option(`${not}ID`, several(integer('client-id')), '2.8.12'),
  option(`${not}USER`, text('username')),
  address(`${not}ADDR`),
  address(`${not}LADDR`, '6.2.0'),
  option(`${not}NAME`, text('name'), '9.0.0'),
  option(`${not}FLAGS`, text('flags'), '9.0.0'),
  option(`${not}LIB-NAME`, text('lib-name'), '9.0.0'),
  option(`${not}LIB-VER`, text('lib-ver'), '9.0.0'),
  option(`${not}DB`, integer('db'), '9.0.0'),
  option(`${not}CAPA`, text('capa'), '9.0.0'),
  option(`${not}IP`, text('ip'), '9.0.0'),
]);
const LIST_ARGUMENTS: CommandDocArgument[] = [
  ...FILTERS,
  option('SKIPME', oneOf('skipme', token('YES'), token('NO'))),
  option('MAXAGE', integer('maxage'), '7.4.0'),
  option('IDLE', integer('idle'), '9.0.0'),
];

const KILL_ARGUMENTS: CommandDocArgument[] = [
  oneOf(
    'filter',
    { name: 'old-format', type: 'string', display: 'ip:port', deprecatedSince: '2.8.12' },
    several(oneOf('new-format', ...LIST_ARGUMENTS)),
  ),
];

const SETINFO_ARGUMENTS: CommandDocArgument[] = [
  oneOf('attr', { ...text('libname'), token: 'LIB-NAME' }, { ...text('libver'), token: 'LIB-VER' }),
];

export const CLIENT_SUBCOMMANDS: CommandSpec[] = [
  subcommand('id', '5.0.0', 2, OWN, 'Returns the id of the connection.', clientId),
  subcommand(
    'once',
    'skein 0.1.0',
    4,
    OWN,
    'Executes the next request at most once, even if it is retried.',
    clientOnce,
    {
      guardsNextRequest: true,
      arguments: [text('session'), integer('number')],
      duringMulti: 'runs',
    },
  ),
  command('snapshot', 'skein 0.1.0', -3, ['noscript', 'no_multi'], [], {
    summary: 'Makes the connection read from a point-in-time snapshot.',
    complexity: 'O(N) for N shards',
    arguments: [
      oneOf('moment', token('ON'), token('OFF'), { name: 'unix-time-milliseconds', type: 'unix-time', token: 'AT' }),
    ],
    reach: 'all',
    runsOnClientThread: true,
    run: clientSnapshot,
  }),
  subcommand('getname', '2.6.9', 2, OWN, 'Returns the name of the connection.', clientGetname),
  subcommand('setname', '2.6.9', 3, OWN, 'Sets the name of the connection.', clientSetname, {
    arguments: [text('connection-name')],
  }),
  subcommand('setinfo', '7.2.0', 4, OWN, 'Sets the name or version of the client library.', clientSetinfo, {
    arguments: SETINFO_ARGUMENTS,
    tips: ['request_policy:all_nodes', 'response_policy:all_succeeded'],
  }),
  subcommand('info', '6.2.0', 2, OWN, 'Returns details of the connection.', clientInfo, { tips: NONDETERMINISTIC }),
  subcommand('capa', '8.0.0', -3, [...OWN, 'allow_busy'], 'Declares client capabilities.', clientCapa, {
    arguments: [several(text('capability'))],
  }),
  command('maint_notifications', 'skein 0.1.0', -3, OWN, [], {
    summary: 'Requests maintenance notifications. Accepted for compatibility; none are sent.',
    complexity: 'O(1)',
    arguments: [ON_OFF, option('MOVING-ENDPOINT-TYPE', text('type'))],
    session: clientMaintNotifications,
  }),
  subcommand('list', '2.4.0', -2, ADMIN, 'Lists the open connections.', clientList, {
    arguments: LIST_ARGUMENTS,
    tips: NONDETERMINISTIC,
    history: [
      ['2.8.12', 'Added the `id` field.'],
      ['5.0.0', 'Added the `TYPE` filter.'],
      ['6.0.0', 'Added the `user` field.'],
      ['6.2.0', 'Added the `argv-mem`, `tot-mem`, `laddr` and `redir` fields, and the `ID` filter.'],
      ['7.0.0', 'Added the `resp`, `multi-mem`, `rbs` and `rbp` fields.'],
      ['7.0.3', 'Added the `ssub` field.'],
      ['7.2.0', 'Added the `lib-name` and `lib-ver` fields.'],
      ['9.0.0', 'Added the filters of `CLIENT KILL`, and more.'],
    ],
    complexity: PER_CONNECTION,
  }),
  subcommand('kill', '2.4.0', -3, ADMIN, 'Closes connections.', clientKill, {
    arguments: KILL_ARGUMENTS,
    history: [
      ['2.8.12', 'Added filters.'],
      ['2.8.12', 'Added the filter `ID`.'],
      ['3.2.0', 'Added the type `master`.'],
      ['5.0.0', 'Added the type `replica`, besides `slave`.'],
      ['6.2.0', 'Added the filter `LADDR`.'],
      ['7.4.0', 'Added the filter `MAXAGE`.'],
      ['9.0.0', 'Added the filters `NAME`, `IDLE`, `FLAGS`, `DB`, `IP` and others; `NOT-` inverts them.'],
    ],
    complexity: PER_CONNECTION,
  }),
  subcommand('reply', '3.2.0', 3, OWN, 'Turns replies on or off.', clientReply, {
    arguments: [oneOf('action', token('ON'), token('OFF'), token('SKIP'))],
  }),
  subcommand('pause', '2.9.50', -3, ADMIN, 'Suspends client commands for a given time.', clientPause, {
    arguments: [integer('timeout'), optional(oneOf('mode', token('WRITE'), token('ALL')), '6.2.0')],
    history: [['6.2.0', 'Added `WRITE` and `ALL`.']],
  }),
  subcommand('unpause', '6.2.0', 2, ADMIN, 'Resumes paused clients.', clientUnpause, {
    complexity: 'O(N) for N paused clients',
  }),
  subcommand('no-evict', '7.0.0', 3, ADMIN, 'Protects the connection from client eviction.', clientNoEvict, {
    arguments: [ON_OFF],
  }),
  subcommand('no-touch', '7.2.0', 3, OWN, 'Controls whether commands update LRU/LFU statistics.', clientNoTouch, {
    arguments: [ON_OFF],
  }),
  command('tracking', '6.0.0', -3, OWN, [], {
    summary: 'Enables or disables key tracking for client-side caching.',
    complexity: 'O(1)',
    arguments: [
      oneOf('status', token('ON'), token('OFF')),
      option('REDIRECT', integer('client-id')),
      option('PREFIX', { ...text('prefix'), multiple: true, multipleToken: true }),
      optionalToken('BCAST'),
      optionalToken('OPTIN'),
      optionalToken('OPTOUT'),
      optionalToken('NOLOOP'),
    ],
    session: clientTracking,
  }),
  subcommand('caching', '6.0.0', 3, OWN, 'Chooses whether the keys of the next command are tracked.', clientCaching, {
    arguments: [oneOf('mode', token('YES'), token('NO'))],
  }),
  command('getredir', '6.0.0', 2, OWN, [], {
    summary: 'Returns the id of the connection to which invalidation messages are redirected.',
    complexity: 'O(1)',
    session: clientGetredir,
  }),
  subcommand('trackinginfo', '6.2.0', 2, OWN, 'Shows the tracking state of the connection.', clientTrackinginfo),
  command('unblock', '5.0.0', -3, ADMIN, [], {
    summary: 'Unblocks a connection that is waiting in a blocking command.',
    complexity: PER_CONNECTION,
    arguments: [integer('client-id'), optional(oneOf('unblock-type', token('TIMEOUT'), token('ERROR')))],
    session: clientUnblock,
  }),
  helpCommand('CLIENT', '5.0.0', 'connection', ['connection'], CLIENT_HELP),
];
