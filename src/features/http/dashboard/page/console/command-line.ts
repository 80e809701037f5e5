/** Reads a line of the console as redis-cli does: words, with quotes around those that contain blanks or escapes. */
import { type Bytes, bytesOfText } from '../byte-string.ts';

const ESCAPES: Readonly<Record<string, string>> = { n: '\n', r: '\r', t: '\t', b: '\b', a: '\x07' };
/** Matches a word in double quotes, one in single quotes, or one without; then a blank or the end. */
const WORD = /\s*(?:"((?:\\[\s\S]|[^"\\])*)"|'((?:\\'|[^'])*)'|([^\s"']\S*))(?=\s|$)/y;

/** Splits a line into words. Returns null if a quote is missing, or does not end its word. */
export function wordsOf(line: string): Bytes[] | null {
  const words: Bytes[] = [];
  const text = line.trimEnd();
  WORD.lastIndex = 0;
  while (WORD.lastIndex < text.length) {
    const found = WORD.exec(text);
    if (found === null) return null;
    const [, double, single, bare] = found;
    if (double !== undefined) words.push(unescaped(double));
    else words.push(bytesOfText(single?.replaceAll("\\'", "'") ?? bare));
  }
  return words;
}

/** Returns the bytes of a text with escapes. `\x80` is one byte, and `ä` is two. */
function unescaped(text: string): Bytes {
  const parts = text.matchAll(/\\x([0-9a-f]{2})|\\([\s\S])|[^\\]+/gi);
  return [...parts]
    .map(([part, hex, char]) => {
      if (hex !== undefined) return String.fromCharCode(Number.parseInt(hex, 16));
      return char === undefined ? bytesOfText(part) : (ESCAPES[char] ?? bytesOfText(char));
    })
    .join('');
}
