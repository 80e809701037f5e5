/**
 * Parses samples and the options of a series. The parsers throw a CommandError. As in Redis, unknown arguments are
 * ignored.
 */
import type { CommandContext } from '../../engine/api/command-context.ts';
import { arityErrorOf, CommandError } from '../../engine/api/command-error.ts';
import { floatAt, longAt } from '../../engine/api/integer-arguments.ts';
import type { Args } from '../../resp/args.ts';
import { MINUS, PLUS, STAR, ZERO } from '../../resp/ascii.ts';
import { areWithinLimits, type Labels, MAX_LABEL_BYTES, MAX_LABELS } from './label-index.ts';
import { seriesError } from './series-access.ts';
import {
  type DuplicatePolicy,
  isChunkSize,
  MAX_CHUNK_SIZE,
  MIN_CHUNK_SIZE,
  POLICIES,
  type SeriesOptions,
} from './series-root.ts';

export const MAX_TIMESTAMP = Number.MAX_SAFE_INTEGER;
const KEYWORDS = [
  ...['retention', 'encoding', 'uncompressed', 'chunk_size', 'duplicate_policy', 'on_duplicate', 'ignore', 'timestamp'],
];
const oneOf = (words: readonly string[]): string => `(${words.join('|')}|${words.join('|').toUpperCase()})`;
/**
 * The options that client libraries such as redis-py send after the labels, each word followed by NUL. Any other word
 * there is a label, and so is the first pair.
 */
const TRAILING_OPTIONS = new RegExp(
  `^(((ON_DUPLICATE|DUPLICATE_POLICY)\0${oneOf(POLICIES)}|ENCODING\0${oneOf(['compressed', 'uncompressed'])}|` +
    `UNCOMPRESSED|${oneOf(['ignore'])}\0\\d+\0\\d[\\d.e+-]*)\0)+$`,
);
const MAX_TRAILING_WORDS = 10;
/** The defaults for options that a record omits, independent of the settings. They are part of the journal format. */
export const RECORD_DEFAULTS: SeriesOptions = {
  retention: 0,
  isUncompressed: false,
  chunkSize: 4096,
  policy: 'block',
  ignoredTime: 0,
  ignoredValue: 0,
};

/** Returns the options for a new series. Skein's records ignore the settings (Writer.isForeign). */
export function defaultsOf({ settings, isRecord, origin }: CommandContext): SeriesOptions {
  if (isRecord && !origin.isForeign) return RECORD_DEFAULTS;
  return {
    retention: settings.number('ts-retention-policy'),
    isUncompressed: settings.text('ts-encoding') === 'uncompressed',
    chunkSize: settings.number('ts-chunk-size-bytes') & ~7,
    policy: settings.text('ts-duplicate-policy') as DuplicatePolicy,
    ignoredTime: settings.number('ts-ignore-max-time-diff'),
    ignoredValue: settings.number('ts-ignore-max-val-diff'),
  };
}

/** Returns the arguments of TS.CREATE that specify all options and the labels. */
export function wordsOf(options: SeriesOptions, labels: Labels): string[] {
  return [
    ...['RETENTION', options.retention, 'ENCODING', options.isUncompressed ? 'UNCOMPRESSED' : 'COMPRESSED'],
    ...['CHUNK_SIZE', options.chunkSize, 'DUPLICATE_POLICY', options.policy],
    ...['IGNORE', options.ignoredTime, options.ignoredValue, 'LABELS', ...labels],
  ].map(String);
}

/** Returns the index of the first argument from `first` on that is this lower-case keyword, or -1. */
export function findKeyword(args: Args, first: number, keyword: string): number {
  for (let arg = first; arg < args.count; arg++) if (args.equalsIgnoreCase(arg, keyword)) return arg;
  return -1;
}

/** Returns true if argument `arg` exists and is this one byte. */
export function isSign(args: Args, arg: number, byte: number): boolean {
  return arg < args.count && args.length(arg) === 1 && args.buf[args.starts[arg]] === byte;
}

/** Returns the timestamp in argument `arg`, where `*` is the current time, without checking its range. */
export function timestampAt({ nowMs }: CommandContext, args: Args, arg: number): number {
  return isSign(args, arg, STAR) ? nowMs : longAt(args, arg);
}

/** Returns `timestamp` if a sample can have it. */
export function checkTimestamp(timestamp: number): number {
  if (timestamp >= 0 && timestamp <= MAX_TIMESTAMP) return timestamp;
  if (timestamp > MAX_TIMESTAMP) throw seriesError(`invalid timestamp, must be at most ${MAX_TIMESTAMP}`);
  throw seriesError(timestamp < 0 ? 'invalid timestamp, must be a nonnegative integer' : 'invalid timestamp');
}

const isDigit = (byte: number): boolean => (byte - ZERO) >>> 0 <= 9;

/** Parses the value of a sample, which is NaN or a finite number in the syntax of JSON. */
export function parseValue(args: Args, arg: number): number {
  const { buf } = args;
  const first = args.starts[arg] + Number(buf[args.starts[arg]] === MINUS);
  const value = floatAt(args, arg);
  const isHexadecimal = first + 1 < args.ends[arg] && (buf[first + 1] | 0x20) === 0x78;
  if (Number.isFinite(value) && isDigit(buf[first]) && isDigit(buf[args.ends[arg] - 1]) && !isHexadecimal) return value;
  if (/^[-+]?nan$/i.test(args.textPrefix(arg, 5))) return Number.NaN;
  throw seriesError('invalid value');
}

/** Parses one end of a range: `-`, `+` or a timestamp. `name` is for the error. */
export function parseBound(args: Args, arg: number, name: 'fromTimestamp' | 'toTimestamp'): number {
  const bound = isSign(args, arg, MINUS) ? 0 : isSign(args, arg, PLUS) ? MAX_TIMESTAMP : longAt(args, arg);
  if (!(bound >= 0)) throw seriesError(`wrong ${name}`);
  return bound;
}

/** The options of a command that creates or alters a series, and its labels. */
export class SeriesArguments {
  private readonly args: Args;
  private readonly first: number;
  private readonly isRecord: boolean;
  /** The index of LABELS, or -1. */
  private readonly labelsAt: number;
  private readonly labelsEnd: number;

  /** The options begin at argument `first`. */
  constructor({ isRecord }: CommandContext, args: Args, first: number) {
    this.args = args;
    this.first = first;
    this.isRecord = isRecord;
    this.labelsAt = findKeyword(args, first, 'labels');
    this.labelsEnd = this.labelsAt < 0 ? 0 : this.findEndOfLabels();
  }

  private findEndOfLabels(): number {
    const { args, labelsAt } = this;
    // Redis appends the current time to its record of an increment, even after the labels.
    if (this.isRecord)
      return this.first === 3 && this.find('timestamp') === args.count - 2 ? args.count - 2 : args.count;
    for (let at = labelsAt + 1; at < args.count; at += 2) {
      if (args.count - at > MAX_TRAILING_WORDS) continue;
      const words = Array.from({ length: args.count - at }, (_, i) => args.textPrefix(at + i, 64));
      const isOption = at > labelsAt + 1 || words.length % 2 === 1;
      if (isOption && TRAILING_OPTIONS.test(`${words.join('\0')}\0`)) return at;
    }
    return args.count;
  }

  /**
   * Returns the index of an option's lower-case keyword, or -1. In a record a keyword counts wherever it first occurs,
   * also among the labels, because Redis and earlier versions have read their commands that way.
   */
  find(keyword: string): number {
    const at = findKeyword(this.args, this.first, keyword);
    const isLabel = !this.isRecord && at > this.labelsAt && at < this.labelsEnd;
    return isLabel ? findKeyword(this.args, this.labelsEnd, keyword) : at;
  }

  /** True if the command would have another meaning as a record. */
  get needsOwnRecord(): boolean {
    const { args, labelsAt } = this;
    return !this.isRecord && labelsAt >= 0 && KEYWORDS.some((keyword) => findKeyword(args, labelsAt, keyword) >= 0);
  }

  /** Parses the policy after `keyword`. Returns undefined if the keyword is absent. */
  policy(keyword: string): DuplicatePolicy | undefined {
    const { args } = this;
    const at = this.find(keyword);
    if (at < 0) return undefined;
    if (at + 1 === args.count) throw seriesError("Couldn't parse DUPLICATE_POLICY");
    const policy = POLICIES.find((name) => args.equalsIgnoreCase(at + 1, name));
    if (policy === undefined) throw seriesError('Unknown DUPLICATE_POLICY');
    return policy;
  }

  private isUncompressed(): boolean | undefined {
    const { args } = this;
    const at = this.find('encoding');
    if (at < 0) return this.find('uncompressed') < 0 ? undefined : true;
    if (at + 1 === args.count) throw arityErrorOf(args);
    if (args.equalsIgnoreCase(at + 1, 'uncompressed')) return true;
    if (args.equalsIgnoreCase(at + 1, 'compressed')) return false;
    throw seriesError('unknown ENCODING parameter');
  }

  /** Returns `defaults`, overridden by the options. */
  options(defaults: SeriesOptions): SeriesOptions {
    const after = (keyword: string, fallback: number, parse = longAt, offset = 1): number => {
      const at = this.find(keyword);
      const number = at < 0 ? fallback : parse(this.args, at + offset);
      if (Number.isNaN(number)) throw seriesError(`Couldn't parse ${keyword.toUpperCase()}`);
      return parse === longAt ? Math.min(number, MAX_TIMESTAMP) : number;
    };
    const retention = after('retention', defaults.retention);
    if (retention < 0) throw new CommandError("TSDB: Couldn't parse RETENTION");
    const chunkSize = after('chunk_size', defaults.chunkSize);
    if (!isChunkSize(chunkSize))
      throw seriesError(
        `CHUNK_SIZE value must be a multiple of 8 in the range [${MIN_CHUNK_SIZE} .. ${MAX_CHUNK_SIZE}]`,
      );
    const isUncompressed = this.isUncompressed() ?? defaults.isUncompressed;
    const policy = this.policy('duplicate_policy') ?? defaults.policy;
    const ignoredTime = after('ignore', defaults.ignoredTime);
    const ignoredValue = after('ignore', defaults.ignoredValue, floatAt, 2);
    if (ignoredTime < 0 || ignoredValue < 0) throw seriesError('IGNORE arguments cannot be negative');
    return { retention, isUncompressed, chunkSize, policy, ignoredTime, ignoredValue };
  }

  /** Returns the pairs after LABELS, or null if there is no LABELS. */
  labels(): Labels | null {
    const { args, labelsAt: at, labelsEnd: end } = this;
    if (at < 0 || at >= end) return null;
    const length = (end - at - 1) & ~1;
    const fits = length <= 2 * MAX_LABELS && args.ends[at + length] - args.ends[at] <= 2 * MAX_LABEL_BYTES;
    const labels = fits ? Array.from({ length }, (_, i) => args.text(at + 1 + i)) : null;
    if (labels !== null && areWithinLimits(labels)) return labels;
    throw seriesError(`a series can have at most ${MAX_LABELS} labels, with ${MAX_LABEL_BYTES} bytes in total`);
  }
}
