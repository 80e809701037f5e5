/**
 * Parses samples and the options of a series. The parsers throw a CommandError. As in Redis, an option's keyword counts
 * wherever it first occurs, even among the labels, and unknown arguments are ignored: redis-py sends IGNORE after
 * LABELS.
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
/** The defaults for options that a record omits, independent of the settings. They are part of the journal format. */
export const RECORD_DEFAULTS: SeriesOptions = {
  retention: 0,
  isUncompressed: false,
  chunkSize: 4096,
  policy: 'block',
  ignoredTime: 0,
  ignoredValue: 0,
};

/**
 * Returns the options for a new series. The result is RECORD_DEFAULTS itself unless the settings differ from it. The
 * records of a Redis server rely on the settings, as they do on a Redis replica.
 */
export function defaultsOf({ settings, isRecord, origin }: CommandContext): SeriesOptions {
  if (isRecord && origin.redisVersion === 0) return RECORD_DEFAULTS;
  const options: SeriesOptions = {
    retention: settings.number('ts-retention-policy'),
    isUncompressed: settings.text('ts-encoding') === 'uncompressed',
    chunkSize: settings.number('ts-chunk-size-bytes') & ~7,
    policy: settings.text('ts-duplicate-policy') as DuplicatePolicy,
    ignoredTime: settings.number('ts-ignore-max-time-diff'),
    ignoredValue: settings.number('ts-ignore-max-val-diff'),
  };
  const isUnchanged = Object.entries(RECORD_DEFAULTS).every(([name, value]) => options[name as 'policy'] === value);
  return isUnchanged ? RECORD_DEFAULTS : options;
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

/** Parses the policy after `keyword`. Returns undefined if the keyword is absent from argument `first` on. */
export function parsePolicy(args: Args, first: number, keyword: string): DuplicatePolicy | undefined {
  const at = findKeyword(args, first, keyword);
  if (at < 0) return undefined;
  if (at + 1 === args.count) throw seriesError("Couldn't parse DUPLICATE_POLICY");
  const policy = POLICIES.find((name) => args.equalsIgnoreCase(at + 1, name));
  if (policy === undefined) throw seriesError('Unknown DUPLICATE_POLICY');
  return policy;
}

function parseEncoding(args: Args, first: number): boolean | undefined {
  const at = findKeyword(args, first, 'encoding');
  if (at < 0) return findKeyword(args, first, 'uncompressed') < 0 ? undefined : true;
  if (at + 1 === args.count) throw arityErrorOf(args);
  if (args.equalsIgnoreCase(at + 1, 'uncompressed')) return true;
  if (args.equalsIgnoreCase(at + 1, 'compressed')) return false;
  throw seriesError('unknown ENCODING parameter');
}

/** Returns `defaults`, overridden by the options from argument `first` on. */
export function parseOptions(args: Args, first: number, defaults: SeriesOptions): SeriesOptions {
  const after = (keyword: string, fallback: number, parse = longAt, offset = 1): number => {
    const at = findKeyword(args, first, keyword);
    const number = at < 0 ? fallback : parse(args, at + offset);
    if (Number.isNaN(number)) throw seriesError(`Couldn't parse ${keyword.toUpperCase()}`);
    return parse === longAt ? Math.min(number, MAX_TIMESTAMP) : number;
  };
  const retention = after('retention', defaults.retention);
  if (retention < 0) throw new CommandError("TSDB: Couldn't parse RETENTION");
  const chunkSize = after('chunk_size', defaults.chunkSize);
  if (!isChunkSize(chunkSize))
    throw seriesError(`CHUNK_SIZE value must be a multiple of 8 in the range [${MIN_CHUNK_SIZE} .. ${MAX_CHUNK_SIZE}]`);
  const isUncompressed = parseEncoding(args, first) ?? defaults.isUncompressed;
  const policy = parsePolicy(args, first, 'duplicate_policy') ?? defaults.policy;
  const ignoredTime = after('ignore', defaults.ignoredTime);
  const ignoredValue = after('ignore', defaults.ignoredValue, floatAt, 2);
  if (ignoredTime < 0 || ignoredValue < 0) throw seriesError('IGNORE arguments cannot be negative');
  return { retention, isUncompressed, chunkSize, policy, ignoredTime, ignoredValue };
}

/** Returns the pairs between LABELS and argument `end`, or null if there is no LABELS from argument `first` on. */
export function parseLabels(args: Args, first: number, end = args.count): Labels | null {
  const at = findKeyword(args, first, 'labels');
  if (at < 0 || at >= end) return null;
  const length = (end - at - 1) & ~1;
  const fits = length <= 2 * MAX_LABELS && args.ends[at + length] - args.ends[at] <= 2 * MAX_LABEL_BYTES;
  const labels = fits ? Array.from({ length }, (_, i) => args.text(at + 1 + i)) : null;
  if (labels !== null && areWithinLimits(labels)) return labels;
  throw seriesError(`a series can have at most ${MAX_LABELS} labels, with ${MAX_LABEL_BYTES} bytes in total`);
}
