/**
 * Random commands that leave unusual states, for tests of code that stores or copies values. They use few keys of one
 * or two types, streams whose few ids are repeatedly added, deleted and trimmed, and hashes whose fields expire.
 */
import * as fc from 'fast-check';
import { fromRows, maybe, oneOf, type Part, pair, type Row, type Words, word } from './arbitrary-parts.ts';
import { COMMANDS_OF_FAMILIES } from './command-arbitraries.ts';

const stream = word('x:1');
// Prefer the ids that a run starts with.
const id = fc.oneof(
  { weight: 9, arbitrary: oneOf('1-0', '2-0', '3-0') },
  { weight: 1, arbitrary: oneOf('0-0', '7-0') },
);
const ids: Part = fc.array(id, { minLength: 1, maxLength: 3 });
const number = oneOf('0', '1', '2', '3', '5');
const trim: Part = fc
  .oneof(
    fc.tuple(word('MINID'), maybe(oneOf('=', '=', '~')), id),
    fc.tuple(word('MAXLEN'), maybe(oneOf('=', '~')), number),
  )
  .map((parts): Words => parts.flat() as string[]);
const entry: Part = fc.oneof(
  fc.constant(['f', 'v']),
  fc.constant(['f', 'long'.repeat(30)]),
  fc.tuple(oneOf('f', 'g', '7'), oneOf('', '-70000', 'v'), word('g'), oneOf('1', '9223372036854775807')),
);
const group = oneOf('g', 'g', 'h');
const consumer = oneOf('alice', 'bob', '');
/** Numbers that other servers keep in 64 bits. */
const large = oneOf('0', '3', '281474976710656', '9007199254740993', '9223372036854775807');

const REMOVALS: readonly Row[] = [
  ['XDEL', stream, ids],
  ['XTRIM', stream, trim],
];
const STREAMS: readonly Row[] = [
  ['XADD', stream, oneOf('3-*', '4-*', '5-*', '6-*', '7-*'), entry],
  ['XADD', stream, trim, oneOf('3-*', '5-*', '7-*'), entry],
  ...REMOVALS,
  ...REMOVALS,
  ['XSETID', stream, oneOf('7-0', '9-0'), pair('ENTRIESADDED', large), pair('MAXDELETEDID', id)],
  [
    'XGROUP',
    word('CREATE'),
    stream,
    group,
    oneOf('0', '$', '3-0'),
    word('MKSTREAM'),
    maybe(pair('ENTRIESREAD', large)),
  ],
  ['XGROUP', word('SETID'), stream, group, id, maybe(pair('ENTRIESREAD', large))],
  ['XGROUP', word('CREATECONSUMER'), stream, group, consumer],
  ['XGROUP', word('DELCONSUMER'), stream, group, consumer],
  ['XGROUP', word('DESTROY'), stream, word('h')],
  ...Array.from(
    { length: 2 },
    (): Row => [
      'XREADGROUP',
      word('GROUP'),
      group,
      consumer,
      pair('COUNT', oneOf('1', '2', '9')),
      maybe(word('NOACK')),
      word('STREAMS'),
      stream,
      oneOf('>', '>', '0'),
    ],
  ),
  ['XACK', stream, group, ids],
  ['XCLAIM', stream, group, consumer, word('0'), ids, maybe(word('FORCE')), maybe(pair('RETRYCOUNT', large))],
  ['XCLAIM', stream, group, consumer, word('0'), ids, oneOf('IDLE', 'TIME'), large, word('FORCE')],
  ['XAUTOCLAIM', stream, group, consumer, word('0'), word('-'), pair('COUNT', oneOf('1', '10'))],
];

const references = oneOf('KEEPREF', 'DELREF', 'ACKED');
const counted: Part = fc
  .array(id, { minLength: 1, maxLength: 3 })
  .map((some): Words => ['IDS', String(some.length), ...some]);
/** These commands of Redis 8.2 to 8.8 leave states that Redis 7.0 can represent. */
const NEWER_STREAMS: readonly Row[] = [
  ['XDELEX', stream, references, counted],
  ['XACKDEL', stream, group, references, counted],
  ['XTRIM', stream, references, trim],
  ['XTRIM', stream, references, trim],
  ['XADD', stream, references, trim, oneOf('3-*', '5-*', '7-*'), entry],
  [
    'XREADGROUP',
    word('GROUP'),
    group,
    consumer,
    pair('CLAIM', oneOf('0', '600000')),
    maybe(pair('COUNT', oneOf('1', '9'))),
    word('STREAMS'),
    stream,
    word('>'),
  ],
];
const NACKS: readonly Row[] = [
  ['XNACK', stream, group, oneOf('SILENT', 'FAIL', 'FATAL'), counted, maybe(word('FORCE'))],
  ['XNACK', stream, group, word('FAIL'), counted, maybe(pair('RETRYCOUNT', large))],
];
/** A stream whose last id is in the far future, so that `*` generates the same id regardless of the clock. */
const future = word('x:future');
const openingFuture = fc.constant([['XADD', 'x:future', '99999999999999-0', 'f', 'v']]);
const PRODUCERS: readonly Row[] = [
  ['XADD', future, word('IDMP'), oneOf('p', 'q'), oneOf('1', '2', '3'), word('*'), entry],
  ['XADD', future, word('IDMP'), oneOf('p', 'q'), oneOf('1', '2', '3'), trim, word('*'), entry],
  ['XADD', future, word('IDMPAUTO'), oneOf('p', 'q'), word('*'), entry],
  ['XCFGSET', future, maybe(pair('IDMP-DURATION', oneOf('7', '100'))), pair('IDMP-MAXSIZE', oneOf('1', '2', '100'))],
];

const streams = fromRows(STREAMS);
const removals = fromRows(REMOVALS);
/** A stream run starts with these entries and a group, so that there is something to remove. */
const openingEntries = fc
  .tuple(stream, fc.array(entry, { minLength: 2, maxLength: 3 }))
  .map(([key, entries]): Words[] => [
    ...entries.map((pairs, i): Words => ['XADD', key, `${i + 1}-0`, ...[pairs].flat()]),
    ['XGROUP', 'CREATE', key, 'g', '0'],
  ]);

const hash = oneOf('h:1', 'h:1', '{t}h');
const fields: Part = fc
  .uniqueArray(oneOf('a', 'b', 'c', 'd'), { minLength: 1, maxLength: 4 })
  .map((some): Words => ['FIELDS', String(some.length), ...some]);
const millis = oneOf('1', '5', '100', '1000000', '0');
const FIELD_EXPIRIES: readonly Row[] = [
  ['HSET', hash, oneOf('a', 'b', 'c', 'd'), oneOf('', '1', 'v', 'w'.repeat(70))],
  ['HSET', hash, word('a'), word('1'), word('b'), word('2'), word('c'), word('3')],
  ['HDEL', hash, oneOf('a', 'b', 'c', 'd'), oneOf('a', 'b', 'c', 'd')],
  ['HPEXPIRE', hash, millis, fields],
  ['HPEXPIRE', hash, millis, maybe(oneOf('NX', 'XX', 'GT', 'LT')), fields],
  ['HPEXPIREAT', hash, oneOf('1', '1700000000003', '33000000000000', '281474976710655'), fields],
  ['HPERSIST', hash, fields],
  ['HINCRBY', hash, oneOf('a', 'b'), word('5')],
];
const fieldExpiries = fromRows(FIELD_EXPIRIES);

const WAITS = /^b[lrz]/i;
const mayWait = (words: Words): boolean => WAITS.test(words[0]) || words.some((text) => text.toUpperCase() === 'BLOCK');

export interface StateOptions {
  /** Allows commands that Redis 7.0 lacks, but whose results it can represent. */
  newerCommands: boolean;
  /** Allows states that files of Redis 7.0 cannot hold: expiring fields, nacked entries and producer ids. */
  newerStates: boolean;
}

/** Generates up to `max` commands. Long lists are as likely as short ones. */
const manyOf = (command: fc.Arbitrary<Words>, max: number): fc.Arbitrary<Words[]> =>
  fc.array(command, { minLength: 1, maxLength: max, size: 'max' });

/** Generates up to `max` commands, none of which blocks or is random. */
export function stateCommands(max: number, options: StateOptions): fc.Arbitrary<Words[]> {
  const { newerCommands, newerStates } = options;
  const onEntries = fromRows([
    ...STREAMS,
    ...(newerCommands ? [...NEWER_STREAMS, ...NEWER_STREAMS] : []),
    ...(newerStates ? [...NACKS, ...NACKS] : []),
  ]);
  const onStreams = fc
    .tuple(openingEntries, fc.oneof(manyOf(onEntries, newerCommands ? 20 : 12), manyOf(removals, 6)))
    .map(([opening, others]) => [...opening, ...others]);
  const onProducers = fc
    .tuple(openingFuture, manyOf(fromRows(PRODUCERS), 12))
    .map(([opening, others]) => [...opening, ...others]);
  const onHashes = manyOf(fieldExpiries, max);
  const onAny = fc
    .array(fc.constantFrom(streams, ...COMMANDS_OF_FAMILIES), { minLength: 1, maxLength: 2 })
    .chain((some) => manyOf(fc.oneof(...some), max))
    .map((commands) => commands.filter((words) => !mayWait(words)));
  return fc.oneof(
    { weight: 4, arbitrary: onStreams },
    { weight: newerStates ? 1 : 0, arbitrary: onHashes },
    { weight: newerStates ? 1 : 0, arbitrary: onProducers },
    { weight: 4, arbitrary: onAny },
  );
}

/** These commands leave a stream with no entries but one node. */
export const EMPTIED_NODE: Words[] = [
  ['XADD', 'x:1', '1-0', 'f', 'v'],
  ['XADD', 'x:1', '2-0', 'f', 'v'],
  ['XDEL', 'x:1', '2-0'],
  ['XTRIM', 'x:1', 'MINID', '2-0'],
];

/** The names and values of the size limits at which values change their encoding. */
export type Limits = readonly string[];

const SIZES = [
  ...['stream-node-max-entries', 'stream-node-max-bytes', 'hash-max-listpack-entries', 'set-max-listpack-entries'],
  ...['list-max-listpack-size', 'set-max-intset-entries', 'zset-max-listpack-entries'],
];
/** The limits are high, default or low. Low limits give small values their large encodings and several nodes. */
export const LIMITS: readonly Limits[] = [30_000, 128, 3, 2].map((limit) =>
  SIZES.flatMap((name) => [name, String(limit)]),
);
