/** Specs of the commands that manage the client's own connection. */

import type { CommandSpec } from '../../engine/api/command-spec.ts';
import type { FlagName } from '../../engine/api/spec/spec.ts';
import {
  block,
  commandFamily,
  container,
  deprecated,
  integer,
  option,
  optional,
  text,
} from '../../engine/api/spec-parts.ts';
import { CLIENT_SUBCOMMANDS } from './client-commands.ts';
import { auth, echo, hello, ping, quit, reset, select } from './connection-state.ts';

const command = commandFamily('connection', 'connection');

/** Flags for commands that are allowed in every server state, including before authentication. */
const ALWAYS: FlagName[] = ['noscript', 'loading', 'stale', 'fast', 'no_auth', 'allow_busy'];

export const CONNECTION_COMMANDS: CommandSpec[] = [
  command('ping', '1.0.0', -1, ['fast'], [], {
    summary: 'Checks whether the server replies.',
    complexity: 'O(1)',
    arguments: [optional(text('message'))],
    tips: ['request_policy:all_shards', 'response_policy:all_succeeded'],
    forSubscribers: true,
    reportsDiskErrors: true,
    isHeartbeat: true,
    session: ping,
  }),
  command('echo', '1.0.0', 2, ['loading', 'stale', 'fast'], [], {
    summary: 'Returns the given string.',
    complexity: 'O(1)',
    arguments: [text('message')],
    session: echo,
  }),
  command('auth', '1.0.0', -2, ALWAYS, [], {
    summary: 'Authenticates the connection.',
    complexity: 'O(N) for N passwords of the user',
    history: [['6.0.0', 'Added the optional user name.']],
    arguments: [optional(text('username'), '6.0.0'), text('password')],
    duringScript: true,
    session: auth,
  }),
  command('hello', '6.0.0', -1, ALWAYS, [], {
    summary: 'Sets the protocol version. Can also authenticate and name the connection.',
    complexity: 'O(1)',
    history: [
      ['6.2.0', 'The protocol version is optional; without it, the command only reports the connection state.'],
    ],
    arguments: [
      optional(
        block(
          'arguments',
          integer('protover'),
          option('AUTH', block('auth', text('username'), text('password'))),
          option('SETNAME', text('clientname')),
        ),
      ),
    ],
    duringScript: true,
    session: hello,
  }),
  command('select', '1.0.0', 2, ['loading', 'stale', 'fast'], [], {
    summary: 'Selects the database of the connection.',
    complexity: 'O(1)',
    arguments: [integer('index')],
    databases: 'arguments',
    selectsDatabase: true,
    session: select,
  }),
  command('reset', '6.2.0', 1, ALWAYS, [], {
    summary: 'Resets the state of the connection.',
    complexity: 'O(1)',
    forSubscribers: true,
    duringMulti: 'ends',
    session: reset,
  }),
  command('quit', '1.0.0', -1, ALWAYS, [], {
    summary: 'Closes the connection.',
    complexity: 'O(1)',
    ...deprecated('7.2.0', 'just closing the connection'),
    forSubscribers: true,
    duringMulti: 'ends',
    session: quit,
  }),
  {
    ...container('connection', 'client', '2.4.0', 'A container for client connection commands.', CLIENT_SUBCOMMANDS),
    keepsCachingChoice: true,
  },
];
