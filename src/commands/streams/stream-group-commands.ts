/** Consumer group commands and XINFO. */

import type { CommandSpec } from '../../engine/api/command-spec.ts';
import type { CommandDocArgument } from '../../engine/api/spec/spec.ts';
import {
  block,
  COUNT_OPTION,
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
import { helpCommand } from '../server/help-command.ts';
import { xautoclaim, xclaim } from './stream-claim.ts';
import { xackdel } from './stream-delete.ts';
import {
  XGROUP_HELP,
  xgroupCreate,
  xgroupCreateConsumer,
  xgroupDelConsumer,
  xgroupDestroy,
  xgroupSetid,
} from './stream-group-admin.ts';
import { isGroupReady, xreadgroup } from './stream-group-read.ts';
import { XINFO_HELP, xinfoConsumers, xinfoGroups, xinfoStream } from './stream-info.ts';
import { xnack } from './stream-nack.ts';
import { xack, xpending } from './stream-pending-list.ts';
import { findStreamKeys, findStreamTimeout, STREAM_KEYS } from './stream-read-request.ts';
import { IDS, REFERENCES } from './stream-spec-parts.ts';

const command = commandFamily('stream', 'stream');

const STREAM = ['stream'];
const GROUP = text('group');
const CONSUMER = text('consumer');
const ID = text('id');
const MIN_IDLE = text('min-idle-time');
const ID_OR_LAST = oneOf('id-selector', ID, { name: 'new-id', type: 'pure-token', token: '$' });
const ENTRIES_READ: CommandDocArgument = {
  name: 'entriesread',
  display: 'entries-read',
  type: 'integer',
  token: 'ENTRIESREAD',
  optional: true,
};

const XGROUP_SUBCOMMANDS: CommandSpec[] = [
  command('create', '5.0.0', -5, ['write', 'denyoom'], [oneKey(2, 'RW', 'insert')], {
    summary: 'Creates a consumer group that starts reading after an ID.',
    complexity: 'O(1)',
    history: [['7.0.0', 'Added `ENTRIESREAD`.']],
    arguments: [keyArgument(), GROUP, ID_OR_LAST, optionalToken('MKSTREAM'), ENTRIES_READ],
    run: xgroupCreate,
  }),
  command('setid', '5.0.0', -5, ['write'], [oneKey(2, 'RW', 'update')], {
    summary: 'Sets the last delivered ID of a consumer group.',
    complexity: 'O(1)',
    history: [['7.0.0', 'Added `ENTRIESREAD`.']],
    arguments: [keyArgument(), GROUP, ID_OR_LAST, ENTRIES_READ],
    run: xgroupSetid,
  }),
  command('destroy', '5.0.0', 4, ['write'], [oneKey(2, 'RW', 'delete')], {
    summary: 'Removes a consumer group.',
    complexity: 'O(1); its memory is freed incrementally',
    arguments: [keyArgument(), GROUP],
    run: xgroupDestroy,
  }),
  command('createconsumer', '6.2.0', 5, ['write', 'denyoom'], [oneKey(2, 'RW', 'insert')], {
    summary: 'Creates a consumer in a group.',
    complexity: 'O(1)',
    arguments: [keyArgument(), GROUP, CONSUMER],
    run: xgroupCreateConsumer,
  }),
  command('delconsumer', '5.0.0', 5, ['write'], [oneKey(2, 'RW', 'delete')], {
    summary: 'Removes a consumer and its pending entries.',
    complexity: 'O(N log(N)) for N pending entries of the consumer',
    arguments: [keyArgument(), GROUP, CONSUMER],
    run: xgroupDelConsumer,
  }),
  helpCommand('XGROUP', '5.0.0', 'stream', STREAM, XGROUP_HELP),
];

const XINFO_SUBCOMMANDS: CommandSpec[] = [
  command('stream', '5.0.0', -3, ['readonly'], [oneKey(2, 'RO', 'access')], {
    summary: 'Shows details of a stream.',
    complexity: 'O(N) for the nodes of the stream',
    history: [
      ['6.0.0', 'Added `FULL`.'],
      [
        '7.0.0',
        'Added fields `max-deleted-entry-id`, `entries-added`, `recorded-first-entry-id`, `entries-read`, `lag`.',
      ],
      ['7.2.0', 'Added field `active-time`; `seen-time` is the time of the last attempt.'],
      ['8.6.0', 'Added settings and statistics of idempotent producers.'],
      ['8.8.0', 'Added field `nacked-count` of groups.'],
    ],
    arguments: [keyArgument(), optional(block('full-block', token('FULL'), COUNT_OPTION))],
    run: xinfoStream,
  }),
  command('groups', '5.0.0', 3, ['readonly'], [oneKey(2, 'RO', 'access')], {
    summary: 'Lists the groups of a stream.',
    complexity: 'O(1)',
    history: [['7.0.0', 'Added fields `entries-read` and `lag`.']],
    arguments: [keyArgument()],
    run: xinfoGroups,
  }),
  command('consumers', '5.0.0', 4, ['readonly'], [oneKey(2, 'RO', 'access')], {
    summary: 'Lists the consumers of a group.',
    complexity: 'O(1)',
    history: [['7.2.0', 'Added field `inactive`.']],
    arguments: [keyArgument(), GROUP],
    tips: NONDETERMINISTIC,
    run: xinfoConsumers,
  }),
  helpCommand('XINFO', '5.0.0', 'stream', STREAM, XINFO_HELP),
];

export const STREAM_GROUP_COMMANDS: CommandSpec[] = [
  command('xreadgroup', '5.0.0', -7, ['write', 'blocking'], [{ ...STREAM_KEYS, begin: 4 }], {
    summary: 'Returns new or pending entries for a consumer in a group. Optionally blocks until an entry is available.',
    complexity: 'O(N log(M)) for N returned and M pending entries',
    findKeys: (args, out) => findStreamKeys(args, true, out),
    timeout: { unitMs: 1, find: (args) => findStreamTimeout(args, true) },
    arguments: [
      { ...block('group-block', GROUP, CONSUMER), token: 'GROUP' },
      COUNT_OPTION,
      option('BLOCK', integer('milliseconds')),
      option('CLAIM', integer('min-idle-time')),
      optionalToken('NOACK'),
      { ...block('streams', several(keyArgument()), several(ID)), token: 'STREAMS' },
    ],
    runsOnClientThread: true,
    handsOut: true,
    isReady: isGroupReady,
    run: xreadgroup,
  }),
  command('xack', '5.0.0', -4, ['write', 'fast'], [oneKey(1, 'RW', 'update')], {
    summary: 'Acknowledges entries, removing them from the pending entries list of a group.',
    complexity: 'O(log(N)) for each id and N pending entries',
    arguments: [keyArgument(), GROUP, several(ID)],
    run: xack,
  }),
  command('xackdel', '8.2.0', -6, ['write', 'fast'], [oneKey(1, 'RW', 'update', 'delete')], {
    summary: 'Acknowledges entries and deletes them from the stream. Returns a status code for each ID.',
    complexity: 'O(M) for each id and M groups',
    arguments: [keyArgument(), GROUP, REFERENCES, IDS],
    run: xackdel,
  }),
  command('xnack', '8.8.0', -7, ['write', 'fast'], [oneKey(1, 'RW', 'update')], {
    summary: 'Releases pending entries without acknowledging them, so that any consumer can claim them.',
    complexity: 'O(log(N)) for each id and N pending entries',
    arguments: [
      keyArgument(),
      GROUP,
      oneOf('mode', token('SILENT'), token('FAIL'), token('FATAL')),
      IDS,
      option('RETRYCOUNT', integer('count')),
      optionalToken('FORCE'),
    ],
    run: xnack,
  }),
  command('xpending', '5.0.0', -3, ['readonly'], [oneKey(1, 'RO', 'access')], {
    summary: 'Shows the pending entries of a group and their consumers.',
    complexity: 'O(N) for N examined entries; the summary: O(N) for N consumers',
    history: [['6.2.0', 'Added `IDLE`, and exclusive ranges.']],
    arguments: [
      keyArgument(),
      GROUP,
      optional(
        block(
          'filters',
          option('IDLE', integer('min-idle-time'), '6.2.0'),
          text('start'),
          text('end'),
          integer('count'),
          optional(CONSUMER),
        ),
      ),
    ],
    tips: NONDETERMINISTIC,
    run: xpending,
  }),
  command('xclaim', '5.0.0', -6, ['write', 'fast'], [oneKey(1, 'RW', 'update')], {
    summary: 'Transfers ownership of pending entries to another consumer.',
    complexity: 'O(log(N)) for each id and N pending entries',
    arguments: [
      keyArgument(),
      GROUP,
      CONSUMER,
      MIN_IDLE,
      several(ID),
      option('IDLE', integer('ms')),
      { name: 'unix-time-milliseconds', type: 'unix-time', token: 'TIME', optional: true },
      option('RETRYCOUNT', integer('count')),
      optionalToken('FORCE'),
      optionalToken('JUSTID'),
      option('LASTID', text('lastid')),
    ],
    tips: NONDETERMINISTIC,
    run: xclaim,
  }),
  command('xautoclaim', '6.2.0', -6, ['write', 'fast'], [oneKey(1, 'RW', 'delete')], {
    summary: 'Incrementally scans for idle pending entries and transfers them to another consumer.',
    complexity: 'O(1) for a small COUNT',
    history: [['7.0.0', 'Also returns the ids of deleted entries.']],
    arguments: [keyArgument(), GROUP, CONSUMER, MIN_IDLE, text('start'), COUNT_OPTION, optionalToken('JUSTID')],
    tips: NONDETERMINISTIC,
    run: xautoclaim,
  }),
  container('stream', 'xgroup', '5.0.0', 'A container for consumer group commands.', XGROUP_SUBCOMMANDS),
  container('stream', 'xinfo', '5.0.0', 'A container for stream introspection commands.', XINFO_SUBCOMMANDS),
];
