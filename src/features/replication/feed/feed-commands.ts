/** The change feed. */

import { helpCommand } from '../../../commands/server/help-command.ts';
import type { CommandSpec } from '../../../engine/api/command-spec.ts';
import {
  COUNT_OPTION,
  container,
  integer,
  NONDETERMINISTIC,
  option,
  sessionCommandFamily,
  text,
} from '../../../engine/api/spec-parts.ts';
import { feedInfo, feedRead } from './feed.ts';

const command = sessionCommandFamily('server');
const SINCE = 'skein 0.1.0';

const HELP = [
  'READ <position> [COUNT <count>] [BLOCK <milliseconds>] [MATCH <pattern>]',
  '    Return the changes after a position. "$" is the current position, "-" the oldest.',
  'INFO',
  '    Return the oldest and the current position.',
];

export const FEED_COMMANDS: CommandSpec[] = [
  container('server', 'feed', SINCE, 'Reads the change feed: the changes to all keys, in order.', [
    command('read', SINCE, -3, ['noscript', 'blocking'], 'Returns the changes after a position.', feedRead, {
      acl: ['read', 'dangerous'],
      complexity: 'O(N) for N bytes of changes: at most 512 KiB and one transaction',
      arguments: [
        text('position'),
        COUNT_OPTION,
        option('BLOCK', integer('milliseconds')),
        option('MATCH', { name: 'pattern', type: 'pattern' }),
      ],
      tips: NONDETERMINISTIC,
      databases: 'all',
      showsStream: true,
      readsUnnamedKeys: () => 'NOPERM FEED READ needs the permission to read all keys',
    }),
    command('info', SINCE, 2, ['noscript'], 'Returns the oldest and the current position.', feedInfo, {
      acl: ['read'],
      showsStream: true,
      tips: NONDETERMINISTIC,
    }),
    helpCommand('FEED', SINCE, 'server', [], HELP),
  ]),
];
