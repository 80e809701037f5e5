/**
 * Byte sets for patterns: set[byte] is 1 if the byte is a member. The character classes follow the C locale, in which
 * bytes from 0x80 up belong to no class.
 */
import { CARET, MINUS, PERCENT } from '../../resp/ascii.ts';
import { spend } from '../runtime/limits.ts';
export type ByteSet = Uint8Array;

/** The members of each character class, as pairs of the first and last byte of a range. */
const RANGES: Readonly<Record<string, string>> = {
  a: 'AZaz',
  c: '\0\x1f\x7f\x7f',
  d: '09',
  l: 'az',
  p: '!/:@[`{~',
  s: '\t\r  ',
  u: 'AZ',
  w: '09AZaz',
  x: '09AFaf',
  z: '\0\0',
};

function rangeSet(ranges: string): ByteSet {
  const set = new Uint8Array(256);
  for (let i = 0; i < ranges.length; i += 2) set.fill(1, ranges.charCodeAt(i), ranges.charCodeAt(i + 1) + 1);
  return set;
}

function inverted(set: ByteSet): ByteSet {
  return set.map((bit) => 1 - bit);
}

const CLASSES = new Map<string, ByteSet>();
for (const [name, ranges] of Object.entries(RANGES)) {
  const set = rangeSet(ranges);
  CLASSES.set(name, set);
  CLASSES.set(name.toUpperCase(), inverted(set));
}

/** Any byte. */
export const ANY: ByteSet = new Uint8Array(256).fill(1);
const singles: ByteSet[] = [];

/** Returns the set of one byte. */
export function single(byte: number): ByteSet {
  return (singles[byte] ??= new Uint8Array(256).fill(1, byte, byte + 1));
}

/** Returns the set that `%` followed by `byte` matches in a pattern: a character class, or the literal character. */
export function escaped(byte: number): ByteSet {
  return CLASSES.get(String.fromCharCode(byte)) ?? single(byte);
}

/** The steps charged per member of a bracket set. Adding a class or a range visits up to 256 bytes. */
const STEPS_PER_MEMBER = 30;

/** Returns the set between the brackets at `start` and `end` of a pattern. */
export function bracketSet(pattern: string, start: number, end: number): ByteSet {
  const set = new Uint8Array(256);
  const isInverted = pattern.charCodeAt(start + 1) === CARET;
  for (let i = start + (isInverted ? 2 : 1); i < end; i++) {
    const byte = pattern.charCodeAt(i);
    spend(STEPS_PER_MEMBER);
    if (byte === PERCENT) {
      const added = escaped(pattern.charCodeAt(++i));
      for (let other = 0; other < 256; other++) set[other]! |= added[other]!;
    } else if (pattern.charCodeAt(i + 1) === MINUS && i + 2 < end) {
      i += 2;
      const last = pattern.charCodeAt(i);
      if (byte <= last) set.fill(1, byte, last + 1);
    } else set[byte] = 1;
  }
  return isInverted ? inverted(set) : set;
}
