/**
 * Formats and parses times with the directives of strftime and strptime in the C locale. Times are Unix seconds, and
 * their string forms are in UTC.
 *
 * d3-time-format is not a substitute: unlike strptime, its parser accepts out-of-range fields and rejects trailing
 * text. It also uses the global Date, which the host program of an embedded server may replace.
 */
import { RealDate } from '../../../env/real-time.ts';
import { SearchError } from '../search-error.ts';

export const ISO_FORMAT = '%FT%TZ';
const DAY_MS = 86_400_000;
const MONTHS = 'January February March April May June July August September October November December'.split(' ');
const WEEKDAYS = 'Sunday Monday Tuesday Wednesday Thursday Friday Saturday'.split(' ');
const SHORTHANDS: Readonly<Record<string, string>> = {
  F: '%Y-%m-%d',
  T: '%H:%M:%S',
  D: '%m/%d/%y',
  R: '%H:%M',
  h: '%b',
};
const MAX_FORMAT_LENGTH = 256;

const padded = (n: number, width = 2, filler = '0'): string => String(n).padStart(width, filler);

/** Returns the days since January 1. */
export function dayOfYear(date: Date): number {
  return Math.floor((date.getTime() - new RealDate(date).setUTCMonth(0, 1)) / DAY_MS);
}

const WRITERS: Readonly<Record<string, (date: Date) => string | number>> = {
  Y: (date) => date.getUTCFullYear(),
  y: (date) => padded(date.getUTCFullYear() % 100),
  m: (date) => padded(date.getUTCMonth() + 1),
  B: (date) => MONTHS[date.getUTCMonth()],
  b: (date) => MONTHS[date.getUTCMonth()].slice(0, 3),
  d: (date) => padded(date.getUTCDate()),
  e: (date) => padded(date.getUTCDate(), 2, ' '),
  j: (date) => padded(dayOfYear(date) + 1, 3),
  A: (date) => WEEKDAYS[date.getUTCDay()],
  a: (date) => WEEKDAYS[date.getUTCDay()].slice(0, 3),
  w: (date) => date.getUTCDay(),
  u: (date) => date.getUTCDay() || 7,
  H: (date) => padded(date.getUTCHours()),
  I: (date) => padded(date.getUTCHours() % 12 || 12),
  p: (date) => (date.getUTCHours() < 12 ? 'AM' : 'PM'),
  M: (date) => padded(date.getUTCMinutes()),
  S: (date) => padded(date.getUTCSeconds()),
  s: (date) => Math.floor(date.getTime() / 1000),
  z: () => '+0000',
  Z: () => 'GMT',
  '%': () => '%',
};

/** Splits a format into directives, such as `%Y`, and single literal characters. Expands shorthands such as `%F`. */
function partsOf(format: string): string[] {
  if (format.length > MAX_FORMAT_LENGTH) throw new SearchError('The format of a time is too long');
  return format.replace(/%(.)/gs, (directive, letter) => SHORTHANDS[letter] ?? directive).match(/%.|./gs) ?? [];
}

function unsupported(directive: string): never {
  throw new SearchError(`The directive ${directive} in the format of a time is not supported`);
}

/** Works like strftime in UTC. Throws for a directive that is not supported. */
export function formatTime(date: Date, format: string): string {
  return partsOf(format)
    .map((part) => (part.length === 1 ? part : (WRITERS[part[1]] ?? unsupported(part))(date)))
    .join('');
}

/** The maximum digit count and the value range of each numeric directive of `parseTime`. */
const NUMBERS: Readonly<Record<string, readonly [digits: number, min: number, max: number]>> = {
  Y: [4, 0, 9999],
  y: [2, 0, 99],
  m: [2, 1, 12],
  d: [2, 1, 31],
  e: [2, 1, 31],
  H: [2, 0, 23],
  M: [2, 0, 59],
  S: [2, 0, 60],
};

/**
 * Parses a time like strptime and returns Unix seconds, or null if the start of `text` does not match the format.
 * Fields that the format omits default to 1970-01-01 00:00:00.
 */
export function parseTime(text: string, format: string): number | null {
  const found: Record<string, number> = { Y: 1970, m: 1, d: 1, H: 0, M: 0, S: 0 };
  let rest = text.slice(0, 16 * MAX_FORMAT_LENGTH);
  for (const part of partsOf(format)) {
    const length = part.length === 1 || part === '%%' ? literalLength(rest, part[0]) : readField(rest, part, found);
    if (length < 0) return null;
    rest = rest.slice(length);
  }
  const midnightMs = new RealDate(0).setUTCFullYear(found['Y'], found['m'] - 1, found['d']);
  return midnightMs / 1000 + found['H'] * 3600 + found['M'] * 60 + found['S'];
}

function literalLength(text: string, character: string): number {
  if (character === ' ') return text.length - text.trimStart().length;
  return text[0] === character ? 1 : -1;
}

/**
 * Parses one directive at the start of `text` and stores its value in `found`. Returns the number of characters
 * consumed, or -1 on a mismatch.
 */
function readField(text: string, directive: string, found: Record<string, number>): number {
  const letter = directive[1];
  if (letter === 'b' || letter === 'B') {
    const begins = (name: string): boolean => text.slice(0, name.length).toLowerCase() === name.toLowerCase();
    const month = MONTHS.findIndex((name) => begins(name.slice(0, 3)));
    found['m'] = month + 1;
    return month < 0 ? -1 : begins(MONTHS[month]) ? MONTHS[month].length : 3;
  }
  const [maxDigits, min, max] = NUMBERS[letter] ?? unsupported(directive);
  const [, blanks, allDigits] = /^( *)(\d{0,4})/.exec(text)!;
  const digits = allDigits.slice(0, maxDigits);
  const n = Number(digits);
  if (digits === '' || n < min || n > max) return -1;
  if (letter === 'y') found['Y'] = n + (n < 69 ? 2000 : 1900);
  else found[letter === 'e' ? 'd' : letter] = n;
  return blanks.length + digits.length;
}
