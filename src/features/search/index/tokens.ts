/**
 * The tokenizer, which splits texts into words and tags. All strings are latin1, so a non-ASCII character is several
 * bytes, all of which count as word bytes.
 */
import { BACKSLASH } from '../../../resp/ascii.ts';
import { type Field, lowerCase } from '../definitions/schema.ts';

/** A lookup table with a 1 for each byte that can be part of a word. */
export const IS_WORD_BYTE = Uint8Array.from(
  { length: 256 },
  (_, byte) => +/[\w\x80-\xff]/.test(String.fromCharCode(byte)),
);

/** Receives one token, text[start, end). */
export type TermVisitor = (text: string, start: number, end: number) => void;

/**
 * Visits the words, including stop words, that start in text[from, to). `text` must already be lower case, and `to` at
 * most its length plus 1. A backslash makes the next character part of the word. Returns the `from` for the next call,
 * which exceeds the length once the text is exhausted.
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

/** Removes backslash escapes: `\x` becomes `x`. A lone trailing backslash is kept. */
export function unescaped(text: string): string {
  return text.replace(/\\(.)/gs, '$1');
}

/**
 * Trims ASCII whitespace. `String.trim` would also remove the byte 0xa0, which can be the last byte of a UTF-8
 * character.
 */
export function trimmed(text: string): string {
  const isSpace = (at: number): boolean => ' \t\r\n'.includes(text[at]);
  let [start, end] = [0, text.length];
  while (start < end && isSpace(start)) start++;
  while (start < end && isSpace(end - 1)) end--;
  return text.slice(start, end);
}

/** Normalizes a tag as the index stores it: lower case unless the field is CASESENSITIVE. */
export function normalTag(field: Field, tag: string): string {
  return field.flags.has('CASESENSITIVE') ? tag : lowerCase(tag);
}

/** Like `eachWordRange`, but splits at the field's separator and visits the trimmed, normalized tags. */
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
