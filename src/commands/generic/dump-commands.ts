/** DUMP, RESTORE and MIGRATE. */

import type { CommandSpec } from '../../engine/api/spec.ts';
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
import { migrate, migratedKeys } from '../../features/migrate/migrate.ts';
import { dump, restore } from './dump.ts';

const command = commandFamily('generic', 'keyspace');

const RESTORE = command('restore', '2.6.0', -4, ['write', 'denyoom'], [oneKey(1, 'OW', 'update')], {
  summary: 'Creates a key from the output of DUMP.',
  complexity: 'O(N*M) for N elements of M bytes on average, O(N*M*log(N)) for sorted sets',
  acl: ['keyspace', 'dangerous'],
  history: [
    ['3.0.0', 'Added the `REPLACE` modifier.'],
    ['5.0.0', 'Added the `ABSTTL` modifier.'],
    ['5.0.0', 'Added the `IDLETIME` and `FREQ` options.'],
  ],
  arguments: [
    keyArgument(),
    integer('ttl'),
    text('serialized-value'),
    optionalToken('REPLACE', '3.0.0'),
    optionalToken('ABSTTL', '5.0.0'),
    option('IDLETIME', integer('seconds'), '5.0.0'),
    option('FREQ', integer('frequency'), '5.0.0'),
  ],
  payloadArg: 3,
  run: restore,
});

const MIGRATED_KEYS = [
  oneKey(3, 'RW', 'access', 'delete'),
  { ...keysFrom(-2, 'RW', 'access', 'delete', 'incomplete'), keyword: 'KEYS' },
];

export const DUMP_COMMANDS: CommandSpec[] = [
  command('dump', '2.6.0', 2, ['readonly'], [oneKey(1, 'RO', 'access')], {
    summary: 'Returns the value of a key in the format that RESTORE reads.',
    complexity: 'O(N*M) for N elements of M bytes on average',
    arguments: [keyArgument()],
    tips: NONDETERMINISTIC,
    run: dump,
  }),
  RESTORE,
  {
    ...RESTORE,
    name: 'restore-asking',
    since: '3.0.0',
    group: 'server',
    flags: [...RESTORE.flags, 'asking'],
    docFlags: ['syscmd'],
    summary: 'RESTORE for a slot that this node imports. MIGRATE sends it.',
  },
  command('migrate', '2.6.0', -6, ['write'], MIGRATED_KEYS, {
    summary: 'Moves or copies keys to another server.',
    complexity: 'That of DUMP and DEL here, and of RESTORE at the target',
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
