/** HyperLogLog commands. */

import type { CommandSpec } from '../../engine/api/command-spec.ts';
import { commandFamily, keyArgument, keysFrom, oneKey, optional, several, text } from '../../engine/api/spec-parts.ts';
import { pfdebug, pfselftest } from './hyper-log-log-debug.ts';
import { pfadd, pfcount, pfmerge } from './hyper-log-log-update.ts';

const command = commandFamily('hyperloglog', 'hyperloglog');

export const HYPER_LOG_LOG_COMMANDS: CommandSpec[] = [
  command('pfadd', '2.8.9', -2, ['write', 'denyoom', 'fast'], [oneKey(1, 'RW', 'insert')], {
    summary: 'Adds elements to a HyperLogLog. Creates the key if it does not exist.',
    complexity: 'O(1) for each element',
    arguments: [keyArgument(), optional(several(text('element')))],
    run: pfadd,
  }),
  command(
    'pfcount',
    '2.8.9',
    -2,
    ['readonly', 'may_replicate'],
    [{ ...keysFrom(1, 'RW', 'access'), notes: 'RW because the value caches the cardinality' }],
    {
      summary: 'Estimates the number of distinct elements that were added to one or more HyperLogLogs.',
      complexity: 'O(1) for one key whose cardinality is cached, O(N) for N keys otherwise',
      arguments: [several(keyArgument())],
      run: pfcount,
    },
  ),
  command(
    'pfmerge',
    '2.8.9',
    -2,
    ['write', 'denyoom'],
    [oneKey(1, 'RW', 'access', 'insert'), keysFrom(2, 'RO', 'access')],
    {
      summary: 'Merges HyperLogLogs into one.',
      complexity: 'O(N) for N keys',
      arguments: [keyArgument('destkey', 0), several(keyArgument('sourcekey', 1))],
      run: pfmerge,
    },
  ),
  command('pfdebug', '2.8.9', 3, ['write', 'denyoom', 'admin'], [oneKey(2, 'RW', 'access')], {
    summary: 'Shows the internal representation of a HyperLogLog.',
    complexity: 'N/A',
    docFlags: ['syscmd'],
    arguments: [text('subcommand'), keyArgument()],
    run: pfdebug,
  }),
  command('pfselftest', '2.8.9', 1, ['admin'], [], {
    summary: 'Tests the implementation of HyperLogLogs.',
    complexity: 'N/A',
    docFlags: ['syscmd'],
    session: pfselftest,
  }),
];
