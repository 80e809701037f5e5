/** Specs of the stream commands. The consumer group commands are in stream-group-commands.ts. */

import type { CommandSpec } from '../../engine/api/command-spec.ts';
import type { CommandDocArgument, KeySpec } from '../../engine/api/spec/spec.ts';
import {
  block,
  COUNT_OPTION,
  commandFamily,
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
import { xadd, xtrim } from './stream-add.ts';
import { xdelex } from './stream-delete.ts';
import { STREAM_GROUP_COMMANDS } from './stream-group-commands.ts';
import { xcfgset, xidmprecord } from './stream-producer-ids.ts';
import { xdel, xlen, xrange, xsetid } from './stream-range.ts';
import { isReadReady, xread } from './stream-read.ts';
import { findStreamKeys, findStreamTimeout, STREAM_KEYS } from './stream-read-request.ts';
import { IDS, REFERENCES } from './stream-spec-parts.ts';

const command = commandFamily('stream', 'stream');

const ID = text('id');

const TRIM = block(
  'trim',
  oneOf('strategy', token('MAXLEN'), token('MINID', '6.2.0')),
  optional(
    oneOf(
      'operator',
      { name: 'equal', type: 'pure-token', token: '=' },
      { name: 'approximately', type: 'pure-token', token: '~' },
    ),
  ),
  text('threshold'),
  option('LIMIT', integer('count'), '6.2.0'),
);

const PRODUCER = text('pid');
const IDEMPOTENT = optional(
  oneOf('idmp', { ...PRODUCER, token: 'IDMPAUTO' }, { ...block('idmp', PRODUCER, text('iid')), token: 'IDMP' }),
  '8.6.0',
);

const UPDATED: KeySpec = {
  ...oneKey(1, 'RW', 'update'),
  notes: 'An update, not only an insertion, because it can trim the stream.',
};

function rangeCommand(name: string, isReversed: boolean, summary: string): CommandSpec {
  const ends: CommandDocArgument[] = [text('start'), text('end')];
  return command(name, '5.0.0', -4, ['readonly'], [oneKey(1, 'RO', 'access')], {
    summary,
    complexity: 'O(N) for N returned entries',
    history: [['6.2.0', 'Added exclusive ranges.']],
    arguments: [keyArgument(), ...(isReversed ? ends.reverse() : ends), COUNT_OPTION],
    run: (ctx, args, reply) => xrange(ctx, args, isReversed, reply),
  });
}

export const STREAM_COMMANDS: CommandSpec[] = [
  command('xadd', '5.0.0', -5, ['write', 'denyoom', 'fast'], [UPDATED], {
    summary: 'Appends an entry to a stream; creates the stream if needed.',
    complexity: 'O(1) for the entry, O(N) for N trimmed entries',
    history: [
      ['6.2.0', 'Added `NOMKSTREAM`, `MINID` and `LIMIT`.'],
      ['7.0.0', 'Added IDs of the form `<ms>-*`.'],
      ['8.2.0', 'Added `KEEPREF`, `DELREF` and `ACKED`.'],
      ['8.6.0', 'Added `IDMP` and `IDMPAUTO`.'],
    ],
    arguments: [
      keyArgument(),
      optionalToken('NOMKSTREAM', '6.2.0'),
      REFERENCES,
      IDEMPOTENT,
      optional(TRIM),
      oneOf('id-selector', { name: 'auto-id', type: 'pure-token', token: '*' }, ID),
      several(block('data', text('field'), text('value'))),
    ],
    tips: NONDETERMINISTIC,
    run: xadd,
  }),
  command('xlen', '5.0.0', 2, ['readonly', 'fast'], [oneKey(1, 'RO')], {
    summary: 'Counts the entries of a stream.',
    complexity: 'O(1)',
    arguments: [keyArgument()],
    run: xlen,
  }),
  rangeCommand('xrange', false, 'Returns the entries of a stream between two ids.'),
  rangeCommand('xrevrange', true, 'Returns the entries of a stream between two ids, newest first.'),
  command('xdel', '5.0.0', -3, ['write', 'fast'], [oneKey(1, 'RW', 'delete')], {
    summary: 'Deletes stream entries by ID and returns the number deleted.',
    complexity: 'O(1) for each id',
    arguments: [keyArgument(), several(ID)],
    run: xdel,
  }),
  command('xdelex', '8.2.0', -5, ['write', 'fast'], [oneKey(1, 'RW', 'delete')], {
    summary: 'Deletes stream entries by ID and returns a status code for each ID.',
    complexity: 'O(M) for each id and M groups',
    arguments: [keyArgument(), REFERENCES, IDS],
    run: xdelex,
  }),
  command('xcfgset', '8.6.0', -2, ['write', 'fast'], [oneKey(1, 'RW', 'update')], {
    summary: 'Sets how long a stream retains the IDs of idempotent producers, and how many it retains.',
    complexity: 'O(1)',
    arguments: [
      keyArgument(),
      option('IDMP-DURATION', integer('idmp-duration')),
      option('IDMP-MAXSIZE', integer('idmp-maxsize')),
    ],
    run: xcfgset,
  }),
  command('xidmprecord', '8.6.2', 5, ['write', 'denyoom', 'fast'], [oneKey(1, 'RW', 'update')], {
    summary: 'Internal command that records the idempotent ID of a stream entry in the AOF.',
    complexity: 'O(1)',
    arguments: [keyArgument(), PRODUCER, text('iid'), text('stream-id')],
    run: xidmprecord,
  }),
  command('xtrim', '5.0.0', -4, ['write'], [oneKey(1, 'RW', 'delete')], {
    summary: 'Trims a stream to a maximum length or a minimum ID.',
    complexity: 'O(N) for N deleted entries, most of which are deleted in bulk',
    history: [
      ['6.2.0', 'Added `MINID` and `LIMIT`.'],
      ['8.2.0', 'Added `KEEPREF`, `DELREF` and `ACKED`.'],
    ],
    arguments: [keyArgument(), TRIM, REFERENCES],
    tips: NONDETERMINISTIC,
    run: xtrim,
  }),
  command('xsetid', '5.0.0', -3, ['write', 'denyoom', 'fast'], [oneKey(1, 'RW', 'update')], {
    summary: 'Sets the last id and the counters of a stream; for replication.',
    complexity: 'O(1)',
    history: [['7.0.0', 'Added `ENTRIESADDED` and `MAXDELETEDID`.']],
    arguments: [
      keyArgument(),
      text('last-id'),
      option('ENTRIESADDED', integer('entries-added'), '7.0.0'),
      option('MAXDELETEDID', text('max-deleted-id'), '7.0.0'),
    ],
    run: xsetid,
  }),
  command('xread', '5.0.0', -4, ['readonly', 'blocking'], [{ ...STREAM_KEYS, begin: 1 }], {
    summary: 'Returns the stream entries after the given IDs. Optionally blocks until an entry is available.',
    complexity: 'O(N) for N returned entries',
    findKeys: (args, out) => findStreamKeys(args, false, out),
    timeout: { unitMs: 1, find: (args) => findStreamTimeout(args, false) },
    arguments: [
      COUNT_OPTION,
      option('BLOCK', integer('milliseconds')),
      { ...block('streams', several(keyArgument()), several(ID)), token: 'STREAMS' },
    ],
    runsOnClientThread: true,
    isReady: isReadReady,
    run: xread,
  }),
  ...STREAM_GROUP_COMMANDS,
];
