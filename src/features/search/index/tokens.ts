/**
 * Splits texts into words and tags. All texts are latin1, so a letter beyond ASCII is several characters, all of which
 * belong to words.
 */
import { type Field, lowerCase } from '../definitions/schema.ts';

const BACKSLASH = 92;

/** Has 1 for each byte that belongs to words. */
export const IS_WORD_BYTE = Uint8Array.from(
  { length: 256 },
  (_, byte) => +/[\w\x80-\xff]/.test(String.fromCharCode(byte)),
);

/** Gets a word or tag, which is text[start, end). */
export type TermVisitor = (text: string, start: number, end: number) => void;

/**
 * Visits the words of a text in lower case that begin in [from, to), with the stop words. A backslash makes the next
 * character part of the word. `to` is at most the length plus 1. Returns the `from` of the next call, which is beyond
 * the length at the end.
 */
export function eachWordRange(text: string, from: number, to: number, visit: TermVisitor): number {
  let at = from;
  for (; at < to; at++) {
    const start = at;
    let hasEscape = false;
    for (; at < text.length; at++) {
      const byte = text.charCodeAt(at);
      if (IS_WORD_BYTE[byte] !== 0) continue;
      if (byte !== BACKSLASH || at + 1 === text.length) break;
      hasEscape = true;
      at++;
    }
    if (hasEscape) {
      const word = unescaped(text.slice(start, at));
      visit(word, 0, word.length);
    } else if (at > start) visit(text, start, at);
  }
  return at;
}

/** Visits all words of a text, each as a string in lower case. */
export function eachWord(original: string, visit: (word: string) => void): void {
  const lower = lowerCase(original);
  eachWordRange(lower, 0, lower.length + 1, (text, start, end) => visit(text.slice(start, end)));
}

/** Replaces each backslash and the character behind it by that character. A single backslash at the end stays. */
export function unescaped(text: string): string {
  return text.replace(/\\(.)/gs, '$1');
}

/** Returns a text without the white space of ASCII at its ends. `trim` would also cut the byte 0xa0 off a letter. */
export function trimmed(text: string): string {
  const isSpace = (at: number): boolean => ' \t\r\n'.includes(text[at]);
  let [start, end] = [0, text.length];
  while (start < end && isSpace(start)) start++;
  while (start < end && isSpace(end - 1)) end--;
  return text.slice(start, end);
}

/** Returns a tag as the index has it. */
export function normalTag(field: Field, tag: string): string {
  return field.flags.has('CASESENSITIVE') ? tag : lowerCase(tag);
}

/** Works like `eachWordRange` for the tags of a text. */
export function eachTag(field: Field, text: string, from: number, to: number, visit: (tag: string) => void): number {
  let start = from;
  while (start < to) {
    const found = field.separator === '' ? -1 : text.indexOf(field.separator, start);
    const end = found < 0 ? text.length : found;
    const tag = trimmed(text.slice(start, end));
    if (tag !== '' || field.flags.has('INDEXEMPTY')) visit(normalTag(field, tag));
    start = end + 1;
  }
  return start;
}
