/** The declaration of MIGRATE. */

import type { CommandSpec } from '../../engine/api/command-spec.ts';
import {
  block,
  commandFamily,
  integer,
  keyArgument,
  keysFrom,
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
import { migrate, migratedKeys } from './migrate.ts';

const command = commandFamily('generic', 'keyspace');

const MIGRATED_KEYS = [
  oneKey(3, 'RW', 'access', 'delete'),
  { ...keysFrom(-2, 'RW', 'access', 'delete', 'incomplete'), keyword: 'KEYS' },
];

export const MIGRATE_COMMANDS: CommandSpec[] = [
  command('migrate', '2.6.0', -6, ['write'], MIGRATED_KEYS, {
    summary: 'Moves or copies keys to another server.',
    complexity: 'The cost of DUMP and DEL on this server, plus RESTORE on the target',
    acl: ['keyspace', 'dangerous'],
    history: [
      ['3.0.0', 'Added the `COPY` and `REPLACE` options.'],
      ['3.0.6', 'Added the `KEYS` option.'],
      ['4.0.7', 'Added the `AUTH` option.'],
      ['6.0.0', 'Added the `AUTH2` option.'],
    ],
    arguments: [
      text('host'),
      integer('port'),
      oneOf('key-selector', keyArgument(), { ...token('""'), name: 'empty-string' }),
      integer('destination-db'),
      integer('timeout'),
      optionalToken('COPY', '3.0.0'),
      optionalToken('REPLACE', '3.0.0'),
      optional(
        oneOf(
          'authentication',
          { ...text('auth'), display: 'password', token: 'AUTH', since: '4.0.7' },
          { ...block('auth2', text('username'), text('password')), token: 'AUTH2', since: '6.0.0' },
        ),
      ),
      option('KEYS', several({ ...keyArgument('keys', 1), display: 'key' }), '3.0.6'),
    ],
    tips: NONDETERMINISTIC,
    findKeys: migratedKeys,
    runsOnClientThread: true,
    freesOnly: true,
    movesKeys: true,
    run: migrate,
  }),
];
