/**
 * Checks the commands of time series with a plain model, because the installed Redis lacks the module. The model begins
 * with the series that a request has found, and must give the same replies and the same series.
 */
import { inspect } from 'node:util';
import type { Aggregator } from '../../../../src/features/time-series/aggregate.ts';
import { seriesAt } from '../../../../src/features/time-series/series-access.ts';
import { RDB_TYPE } from '../../../../src/storage/keyspace/rdb/rdb-types.ts';
import type { Words } from '../../../e2e/fuzz/sample-keys.ts';
import { decodeReply, type Reply, ReplyError } from '../../../support/reply-reader.ts';
import { InProcess } from '../../../unit/commands/in-process.ts';
import { type Point, resultOf, SampleModel } from '../../../unit/features/time-series/sample-model.ts';
import { type History, shownCommands } from '../history.ts';
import { ABSENT, parseKeyId, type Value } from '../oracles/values.ts';
import { formOf, type Outcome, repliesOf } from './outcomes.ts';
import { rdbTypeOf } from './redis-differences.ts';

interface Options {
  retention: number;
  policy: string;
  ignoredMs: number;
  ignoredValue: number;
  labels: string;
}

const DEFAULTS: Options = { retention: 0, policy: 'block', ignoredMs: 0, ignoredValue: 0, labels: '' };
const ERROR = 'an error';
/** With larger numbers, an aggregate depends on the order of its operations, or a bucket ends beyond 2^53. */
const [MAX_AGGREGATED_VALUE, MAX_AGGREGATED_TIMESTAMP] = [1e6, 1e15];
const TOLERANCE = 1e-6;

type Expected = number | string | Expected[];
type Fields = Readonly<Record<string, string | undefined>>;

class Series extends SampleModel {
  options = DEFAULTS;

  get visible(): Point[] {
    const { oldest } = this;
    return [...this.samples].filter(([at]) => at >= oldest).sort(([a], [b]) => a - b);
  }

  alter(options: Partial<Record<keyof Options, string>>): this {
    const { retention, policy, ignoredMs, ignoredValue, labels } = { ...this.options, ...withoutUndefined(options) };
    this.retention = Number(retention);
    const ignored = { ignoredMs: Number(ignoredMs), ignoredValue: Number(ignoredValue) };
    this.options = { retention: this.retention, policy: policy.toLowerCase(), ...ignored, labels };
    return this;
  }

  /** Returns the reply of TS.ADD. */
  put(at: number, value: number, policy = this.options.policy): Expected {
    const { last, options } = this;
    const isNear = at >= last && at - last <= options.ignoredMs;
    if (policy === 'last' && isNear && Math.abs(value - this.samples.get(last)!) <= options.ignoredValue) return last;
    return this.add(at, value, policy) ? at : ERROR;
  }
}

const withoutUndefined = <Type extends object>(fields: Type): Type =>
  Object.fromEntries(Object.entries(fields).filter(([, value]) => value !== undefined)) as Type;

// The model knows the lines that are written as the command table describes them, with valid arguments.
const INTEGER = '(?:0|[1-9]\\d{0,14})';
const NUMBER = `-?${INTEGER}(?:\\.\\d+)?`;
const VALUE = `(?:${NUMBER}|nan)`;
const POLICY = '(?:BLOCK|FIRST|LAST|MIN|MAX|SUM)';
const CHUNKS = '(?: ENCODING (?:UN)?COMPRESSED)?(?: CHUNK_SIZE (?:48|128|4096))?';
const OPTIONS =
  `(?: RETENTION (?<retention>${INTEGER}))?${CHUNKS}(?: DUPLICATE_POLICY (?<policy>${POLICY}))?` +
  `(?: IGNORE (?<ignoredMs>${INTEGER}) (?<ignoredValue>(?!-)${NUMBER}))?(?: LABELS (?<labels>\\w\\w? \\w\\w?(?: \\w\\w? \\w\\w?)*))?`;
const RANGE = `(?<from>${INTEGER}|-) (?<to>${INTEGER}|\\+)`;
const QUERY =
  `${RANGE}(?: LATEST)?(?: FILTER_BY_TS(?<times>(?: ${INTEGER})+))?(?: FILTER_BY_VALUE (?<min>${NUMBER}) (?<max>${NUMBER}))?` +
  `(?: COUNT (?<count>(?!0)${INTEGER}))?(?:(?: ALIGN (?<align>${INTEGER}))? AGGREGATION (?<aggregator>(?!twa)[a-z.]+)` +
  ` (?<duration>(?!0)${INTEGER})(?: BUCKETTIMESTAMP (?<position>START|MID|END))?)?`;

/** The series that the model follows, by key. Null stands for a key that does not exist. */
type Keys = Map<string, Series | null>;
/** Returns the reply, or undefined if the model cannot know it. */
type Handler = (keys: Keys, key: string, fields: Fields, words: Words) => Expected | undefined;

const seriesOrNew = (keys: Keys, key: string, fields: Fields): Series =>
  keys.get(key) ?? keys.set(key, new Series(0).alter(fields)).get(key)!;
const ifExists =
  (run: (series: Series, fields: Fields) => Expected | undefined): Handler =>
  (keys, key, fields) =>
    keys.get(key) ? run(keys.get(key)!, fields) : ERROR;
const boundsOf = ({ from, to }: Fields): number[] => [
  from === '-' ? 0 : Number(from),
  to === '+' ? Infinity : Number(to),
];

const increment =
  (sign: number): Handler =>
  (keys, key, fields) => {
    const series = seriesOrNew(keys, key, fields);
    const value = (series.samples.get(series.last) ?? 0) + sign * Number(fields['value']);
    const at = Number(fields['at']);
    return at < series.last || Number.isNaN(value) ? ERROR : series.put(at, value, 'last');
  };

function range(series: Series, fields: Fields, isReverse: boolean): Expected | undefined {
  const { times, min, max, count, aggregator } = fields;
  const [from, to] = boundsOf(fields);
  const samples = series.visible
    .filter(([at]) => at >= from && at <= to && (times === undefined || times.split(' ').includes(String(at))))
    .filter(([, value]) => min === undefined || (value >= Number(min) && value <= Number(max)));
  const rows = aggregator === undefined ? samples : aggregate(samples, fields);
  return (isReverse ? rows?.reverse() : rows)?.slice(0, Number(count ?? Infinity));
}

function aggregate(samples: Point[], fields: Fields): Point[] | undefined {
  if (samples.some(([at, value]) => at > MAX_AGGREGATED_TIMESTAMP || Math.abs(value) > MAX_AGGREGATED_VALUE))
    return undefined;
  const [duration, alignment] = [Number(fields['duration']), Number(fields['align'] ?? 0)];
  const offset = { MID: Math.floor(duration / 2), END: duration }[fields['position'] ?? ''] ?? 0;
  const starts = new Set(samples.map(([at]) => alignment + duration * Math.floor((at - alignment) / duration)));
  return [...starts].flatMap((start): Point[] => {
    const result = resultOf(fields['aggregator'] as Aggregator, samples, start, start + duration);
    return result === undefined ? [] : [[Math.max(start, 0) + offset, result]];
  });
}

/** By command: the pattern of the words after the key, and the handler. */
const COMMANDS: Readonly<Record<string, readonly [pattern: string, handler: Handler]>> = {
  'TS.CREATE': [OPTIONS, (keys, key, fields) => (keys.get(key) ? ERROR : seriesOrNew(keys, key, fields) && 'OK')],
  // Samples beyond the retention period may still be stored, and return if it grows or the newest sample is deleted.
  'TS.ALTER': [
    OPTIONS,
    ifExists((series, fields) =>
      series.retention > 0 && fields['retention'] ? undefined : series.alter(fields) && 'OK',
    ),
  ],
  'TS.DEL': [
    ` ${RANGE}`,
    ifExists((series, fields) => {
      const [from, to] = boundsOf(fields);
      return series.retention > 0 && (from < series.oldest || to >= series.last) ? undefined : series.delete(from, to);
    }),
  ],
  'TS.ADD': [
    ` (?<at>${INTEGER}) (?<value>${VALUE})(?: ON_DUPLICATE (?<once>${POLICY}))?${OPTIONS}`,
    (keys, key, fields) =>
      seriesOrNew(keys, key, fields).put(Number(fields['at']), Number(fields['value']), fields['once']?.toLowerCase()),
  ],
  'TS.MADD': [
    ` ${INTEGER} ${VALUE}(?: \\S+ ${INTEGER} ${VALUE})*`,
    (keys, _key, _fields, [, ...words]) => {
      const samples = words.flatMap((_, i) => (i % 3 === 0 ? [words.slice(i, i + 3)] : []));
      if (!samples.every(([key]) => keys.has(key))) return undefined;
      return samples.map(([key, at, value]) => keys.get(key)?.put(Number(at), Number(value)) ?? ERROR);
    },
  ],
  'TS.INCRBY': [` (?<value>${NUMBER})(?: TIMESTAMP (?<at>${INTEGER}))?${OPTIONS}`, increment(1)],
  'TS.DECRBY': [` (?<value>${NUMBER})(?: TIMESTAMP (?<at>${INTEGER}))?${OPTIONS}`, increment(-1)],
  'TS.GET': ['(?: LATEST)?', ifExists(({ visible }) => visible.at(-1) ?? [])],
  'TS.RANGE': [` ${QUERY}`, ifExists((series, fields) => range(series, fields, false))],
  'TS.REVRANGE': [` ${QUERY}`, ifExists((series, fields) => range(series, fields, true))],
};
const PATTERNS = new Map(Object.entries(COMMANDS).map(([name, [pattern]]) => [name, new RegExp(`^${pattern}$`)]));

export class SeriesCheck {
  /** Decodes payloads, for which it uses only RESTORE, TS.INFO and a plain TS.RANGE. */
  private readonly reader = new InProcess({ journalled: false });

  constructor() {
    this.reader.run('HELLO', 3);
  }

  check(outcome: Outcome, history: Pick<History, 'reach' | 'fail'>): void {
    const { id, unit, accesses } = outcome;
    if (!unit.lines.some(([name]) => name in COMMANDS)) return;
    const difference = this.findDifference(outcome, history);
    if (difference !== null)
      history.fail('time series', `request #${id}, ${shownCommands(unit.lines)}: ${difference}`, [...accesses.keys()]);
  }

  private findDifference(outcome: Outcome, history: Pick<History, 'reach'>): string | null {
    const { unit, accesses, serverMs, db } = outcome;
    const replies = repliesOf(outcome);
    const keys: Keys = new Map();
    const afters = new Map<string, Value>();
    for (const [id, { before, after, isNamed }] of accesses) {
      const series = isNamed && parseKeyId(id).db === db && before.expiresAt > serverMs ? this.read(before) : undefined;
      if (series !== undefined) keys.set(parseKeyId(id).key, series);
      if (series !== undefined) afters.set(parseKeyId(id).key, after);
    }
    // A script that has failed hides its replies, and a rule refuses a change that it cannot follow.
    const hasFailed = formOf(unit) !== 'command' && decodeReply(outcome.reply) instanceof ReplyError;
    if (hasFailed || outcome.reply.includes('cannot compute this bucket')) keys.clear();
    for (const [i, words] of unit.lines.entries()) {
      const [name, key, ...rest] = words;
      const match = keys.has(key) ? PATTERNS.get(name)?.exec(['', ...rest].join(' ')) : null;
      const fields = { at: String(serverMs), ...withoutUndefined(match?.groups ?? {}) };
      const expected =
        match && !rest.some((word) => word.includes(' ')) ? COMMANDS[name][1](keys, key, fields, words) : undefined;
      if (name.startsWith('TS.'))
        history.reach(`the model of time series ${expected === undefined ? 'omits' : 'checks'} ${name}`);
      if (expected !== undefined && !isSame(expected, plain(decodeReply(replies[i]))))
        return `${name} replies ${show(plain(decodeReply(replies[i])))}, but the model ${show(expected)}`;
      // Any other line may have changed its keys, or which keys the later lines mean.
      if (expected === undefined) for (const word of words) keys.delete(word);
      if (/^(SELECT|SWAPDB|FLUSH)/.test(name)) keys.clear();
    }
    for (const [key, series] of keys) {
      const [want, have] = [series, this.read(afters.get(key)!)]
        .map((one) => one && [one.options, one.visible])
        .map(show);
      if (want !== have) return `${key} has become ${have}, but in the model ${want}`;
    }
    return null;
  }

  /** Returns undefined for another type, and for the destination of a rule, which changes with its source. */
  private read(value: Value): Series | null | undefined {
    if (value === ABSENT) return null;
    if (rdbTypeOf(value) !== RDB_TYPE.moduleValue) return undefined;
    const call = (...words: Words): Reply => decodeReply(Buffer.from(this.reader.run(...words), 'latin1'));
    call('FLUSHALL', 'SYNC');
    call('RESTORE', 'key', '0', value.payload);
    const [ks] = this.reader.access.spaces;
    while (ks.hasDropped) ks.freeDropped(1e6);
    const key = Buffer.from('key');
    const stored = seriesAt(ks, ks.find(0, ks.hasher.hash(key, 0, key.length), key, 0, key.length));
    if (stored === null || stored.store.links.sourceOf(stored.root) !== null) return undefined;
    const info = call('TS.INFO', 'key') as Map<string, Reply>;
    const [retention, policy, ignoredMs, ignoredValue] = [
      'retentionTime',
      'duplicatePolicy',
      'ignoreMaxTimeDiff',
      'ignoreMaxValDiff',
    ].map((name) => String(info.get(name)));
    const labels = stored.store.labelsOf(stored.root).join(' ');
    const series = new Series(0).alter({ retention, policy, ignoredMs, ignoredValue, labels });
    for (const [at, sample] of call('TS.RANGE', 'key', '-', '+') as Point[]) series.samples.set(at, sample);
    return series;
  }
}

const show = (value: unknown): string =>
  inspect(value, { depth: null, breakLength: Infinity, compact: true, maxArrayLength: null });

/** Converts a reply in either protocol. */
function plain(reply: Reply): Expected {
  if (Array.isArray(reply)) return reply.map(plain);
  if (reply instanceof ReplyError) return ERROR;
  return reply === 'OK' ? reply : Number(typeof reply === 'string' ? reply.replace(/inf$/i, 'Infinity') : reply);
}

function isSame(a: Expected, b: Expected): boolean {
  if (Array.isArray(a) && Array.isArray(b)) return a.length === b.length && a.every((item, i) => isSame(item, b[i]));
  if (typeof a !== 'number' || typeof b !== 'number' || Object.is(a, b)) return Object.is(a, b);
  return Math.abs(a - b) <= (Number.isInteger(a) && Number.isInteger(b) ? 0 : TOLERANCE * Math.max(Math.abs(a), 1));
}
