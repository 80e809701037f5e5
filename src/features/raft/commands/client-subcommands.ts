/** The declarations of CLIENT CONSISTENCY and CLIENT TOKEN. */

import type { CommandSpec } from '../../../engine/api/command-spec.ts';
import type { FlagName } from '../../../engine/api/spec/spec.ts';
import { integer, oneOf, optional, sessionCommandFamily, text, token } from '../../../engine/api/spec-parts.ts';
import { withRaft } from './group-admin.ts';
import { clientConsistency, clientToken } from './read-choice.ts';

const subcommand = sessionCommandFamily('connection', 'connection');
const OWN: FlagName[] = ['noscript', 'loading', 'stale'];

export const CLIENT_SUBCOMMANDS: CommandSpec[] = [
  subcommand(
    'consistency',
    'skein 0.1.0',
    -2,
    OWN,
    'Sets or returns the read consistency of the connection in a Raft group.',
    withRaft(clientConsistency),
    {
      arguments: [
        optional(
          oneOf(
            'mode',
            token('LOG'),
            token('INDEX'),
            token('LEASE'),
            { ...integer('milliseconds'), token: 'STALE' },
            { ...text('token'), token: 'AFTER' },
          ),
        ),
      ],
    },
  ),
  subcommand(
    'token',
    'skein 0.1.0',
    2,
    [...OWN, 'no_multi'],
    'Returns a token that covers all writes of the connection.',
    withRaft(clientToken),
  ),
];

export const CLIENT_SUBCOMMANDS_HELP = [
  'CONSISTENCY [LOG|INDEX|LEASE|STALE <ms>|AFTER <token>]',
  '    Set or return the read consistency of this connection in a Raft group.',
  'TOKEN',
  '    Return a token for CONSISTENCY AFTER that covers all writes of this connection.',
];
