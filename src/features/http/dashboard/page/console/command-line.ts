/** Splits a console line into arguments as redis-cli does. Arguments that contain spaces or escapes are quoted. */
import { type Bytes, bytesOfText } from '../byte-string.ts';

const ESCAPES: Readonly<Record<string, string>> = { n: '\n', r: '\r', t: '\t', b: '\b', a: '\x07' };
/** Matches a double-quoted, single-quoted or unquoted argument, followed by whitespace or the end of the line. */
const WORD = /\s*(?:"((?:\\[\s\S]|[^"\\])*)"|'((?:\\'|[^'])*)'|([^\s"']\S*))(?=\s|$)/y;

/**
 * Splits a line into arguments. Returns null if a quote is not closed, or a closing quote is not followed by
 * whitespace.
 */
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

/** Returns the line's arguments in capitals and without quotes, separated by one space, or '' if it is invalid. */
export function commandText(line: string): string {
  return wordsOf(line)?.join(' ').toUpperCase() ?? '';
}

/** Resolves the escapes and encodes the rest as UTF-8: `\x80` becomes one byte, and `ä` becomes two. */
function unescaped(text: string): Bytes {
  const parts = text.matchAll(/\\x([0-9a-f]{2})|\\([\s\S])|[^\\]+/gi);
  return [...parts]
    .map(([part, hex, char]) => {
      if (hex !== undefined) return String.fromCharCode(Number.parseInt(hex, 16));
      return char === undefined ? bytesOfText(part) : (ESCAPES[char] ?? bytesOfText(char));
    })
    .join('');
}
