/**
 * Random commands on streams for a comparison with Redis 8.8: what 8.2 to 8.8 added, and the older commands that change
 * the same data.
 *
 * The two servers do not share a clock, so idle thresholds are zero or very large. CLAIM has no COUNT, because the
 * order of entries delivered in the same millisecond is unspecified. Producer ids are used only on a stream whose last
 * id is in the far future, so that `*` gives the same id on both servers.
 */
import * as fc from 'fast-check';
import { maybe, oneOf, options, pair, type Row, type Words, word } from './arbitrary-parts.ts';
import { STREAMS } from './stream-arbitraries.ts';

const FUTURE = '{t}future';
const streamKey = oneOf('s:1', 's:1', 's:2', '{t}s', 'a');
const id = fc.oneof(
  { weight: 12, arbitrary: fc.integer({ min: 1, max: 20 }).map((ms) => `${ms}-0`) },
  { weight: 1, arbitrary: oneOf('0', 'x', '5-*', '18446744073709551615-18446744073709551615', '') },
);
const newId = fc.integer({ min: 1, max: 20 }).map((ms) => `${ms}-0`);
const group = oneOf('g', 'g', 'g', 'h', 'none');
const consumer = oneOf('alice', 'bob', 'carol');
const references = oneOf('KEEPREF', 'DELREF', 'DELREF', 'ACKED', 'ACKED', 'acked', 'BAD');
const ids: fc.Arbitrary<Words> = fc
  .tuple(fc.array(id, { minLength: 1, maxLength: 5 }), fc.nat(30), oneOf('0', '-1', 'x', '9', '1'))
  .map(([found, odd, count]) => ['IDS', odd === 0 ? count : String(found.length), ...found]);
const trim = fc
  .tuple(
    oneOf('MAXLEN', 'MINID'),
    maybe(oneOf('=', '~')),
    oneOf('0', '1', '3', '5', '8', '12', 'x'),
    maybe(pair('LIMIT', oneOf('0', '2', '100'))),
  )
  .map((parts): Words => parts.flat() as string[]);
const producer = fc.oneof(
  { weight: 8, arbitrary: fc.tuple(word('IDMP'), oneOf('p', 'q'), oneOf('1', '2', '3', '4')) },
  { weight: 3, arbitrary: fc.tuple(word('IDMPAUTO'), oneOf('p', 'q')) },
  { weight: 1, arbitrary: fc.tuple(word('IDMP'), oneOf('', 'p'), oneOf('', '1')) },
);
const fields = fc.oneof(
  oneOf('1', '2').map((value): Words => ['f', value]),
  fc.shuffledSubarray(['1', '2', '3'], { minLength: 2 }).map((some): Words => some.flatMap((name) => [name, 'v'])),
);
const claimIdle = oneOf('0', '0', '600000', '600000', '-1', 'x');

/** Commands for idempotent producers (IDMP). They mostly use the FUTURE stream, whose last id is in the far future. */
export const PRODUCERS: readonly Row[] = [
  ['XADD', word(FUTURE), word('99999999999999-*'), fields],
  ...Array.from({ length: 5 }, (): Row => ['XADD', word(FUTURE), word('NOMKSTREAM'), producer, word('*'), fields]),
  ['XADD', word(FUTURE), word('NOMKSTREAM'), options(producer, references, trim), word('*'), fields],
  [
    'XCFGSET',
    oneOf(FUTURE, FUTURE, 's:1', 'a'),
    options(pair('IDMP-DURATION', oneOf('50', '100', '0', 'x')), pair('IDMP-MAXSIZE', oneOf('2', '3', '10001'))),
  ],
  [
    'XIDMPRECORD',
    word(FUTURE),
    oneOf('p', 'q', ''),
    oneOf('1', '9'),
    oneOf('99999999999999-1', '99999999999999-3', 'x'),
  ],
  ['XINFO', word('STREAM'), word(FUTURE)],
];

const NEWER: readonly Row[] = [
  ['XADD', streamKey, newId, fields],
  ['XADD', streamKey, newId, fields],
  ['XADD', streamKey, options(references, trim, references), newId, fields],
  ['XADD', streamKey, options(word('NOMKSTREAM'), references, trim, producer), id, fields],
  ['XTRIM', streamKey, options(references, trim)],
  ['XTRIM', streamKey, trim, references],
  ['XDELEX', streamKey, maybe(references), ids],
  ['XDELEX', streamKey, options(references, ids, references, word('IDS'))],
  ['XACKDEL', streamKey, group, maybe(references), ids],
  ['XACKDEL', streamKey, group, ids, maybe(references)],
  ['XREAD', word('STREAMS'), streamKey, streamKey, oneOf('+', '0', '$'), oneOf('+', '5')],
  ['XREAD', pair('COUNT', oneOf('1', '5')), word('STREAMS'), streamKey, word('+')],
  ['XREAD', pair('BLOCK', oneOf('1', '2')), word('STREAMS'), streamKey, word('+')],
  ['XREADGROUP', word('GROUP'), group, consumer, pair('CLAIM', claimIdle), word('STREAMS'), streamKey, word('>')],
  [
    'XREADGROUP',
    word('GROUP'),
    group,
    consumer,
    options(pair('CLAIM', claimIdle), word('NOACK'), pair('BLOCK', oneOf('1', '2'))),
    word('STREAMS'),
    streamKey,
    oneOf('>', '>', '0', '+'),
  ],
  ['XNACK', streamKey, group, oneOf('SILENT', 'FAIL', 'FATAL', 'fail', 'BAD'), ids],
  [
    'XNACK',
    streamKey,
    group,
    oneOf('SILENT', 'FAIL', 'FATAL'),
    options(ids, ids, word('FORCE'), pair('RETRYCOUNT', oneOf('0', '3', '-1', 'x')), word('BAD')),
  ],
  ['XNACK', streamKey, group, oneOf('SILENT', 'FAIL', 'FATAL'), ids, word('FORCE')],
  ['XINFO', word('STREAM'), oneOf(FUTURE, 's:1'), maybe(word('FULL'))],
  ['XINFO', word('STREAM'), streamKey, word('FULL')],
  ['XPENDING', streamKey, group, maybe(pair('IDLE', oneOf('0', '600000'))), word('-'), word('+'), word('100')],
  ['XPENDING', streamKey, group],
  [
    'XREADGROUP',
    word('GROUP'),
    group,
    consumer,
    pair('COUNT', oneOf('1', '3', '5')),
    word('STREAMS'),
    streamKey,
    word('>'),
  ],
  [
    'XREADGROUP',
    word('GROUP'),
    group,
    consumer,
    pair('COUNT', oneOf('1', '3', '5')),
    word('STREAMS'),
    streamKey,
    word('>'),
  ],
  ['XGROUP', word('CREATE'), streamKey, group, oneOf('0', '0', '5-0'), word('MKSTREAM')],
  ['XGROUP', word('CREATE'), streamKey, word('g'), word('0')],
  ['XACK', streamKey, group, fc.array(id, { minLength: 1, maxLength: 4 })],
  [
    'XCLAIM',
    streamKey,
    group,
    consumer,
    oneOf('0', '600000'),
    fc.array(id, { minLength: 1, maxLength: 4 }),
    maybe(word('JUSTID')),
  ],
  ['XAUTOCLAIM', streamKey, group, consumer, oneOf('0', '600000'), word('0')],
  ['COPY', streamKey, streamKey, word('REPLACE')],
  ['SET', word('a'), word('no stream')],
  ['DEL', word('a')],
];

/**
 * All generated commands, weighted toward the newer ones. The older commands from stream-arbitraries.ts occur
 * occasionally.
 */
export const NEWER_STREAMS: readonly Row[] = [...NEWER, ...NEWER, ...NEWER, ...PRODUCERS, ...STREAMS];
