/** Specs of DUMP, RESTORE and RESTORE-ASKING. */

import type { CommandSpec } from '../../engine/api/command-spec.ts';
import {
  commandFamily,
  integer,
  keyArgument,
  NONDETERMINISTIC,
  oneKey,
  option,
  optionalToken,
  text,
} from '../../engine/api/spec-parts.ts';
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

export const DUMP_COMMANDS: CommandSpec[] = [
  command('dump', '2.6.0', 2, ['readonly'], [oneKey(1, 'RO', 'access')], {
    needsWorker: true,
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
    summary: 'Internal variant of RESTORE that MIGRATE sends for a slot that this node is importing.',
  },
];
