/**
 * Parses RESP2 replies. The page does not ask for JSON, which cannot distinguish an error inside an array from a
 * string, and whose numbers round large integers.
 */
import { type Bytes, bytesOfArray, shownBytes, textOfBytes } from './byte-string.ts';

/**
 * Maps are flat lists of names and values, as in RESP2. An integer that a number would round, such as a large index of
 * an array, is a string.
 */
export type Reply = Bytes | number | null | Answer[];
export type Answer = Reply | CommandError;

/** The server replied with an error. */
export class CommandError extends Error {
  get isForbidden(): boolean {
    return this.message.startsWith('NOPERM');
  }
}

/** Returns the replies in `data`. Throws a SyntaxError if `data` is not a sequence of complete replies. */
export function parseReplies(data: ArrayBuffer): Answer[] {
  const input = bytesOfArray(new Uint8Array(data));
  let at = 0;
  const next = (): Answer => {
    const type = input[at];
    const lineEnd = input.indexOf('\r\n', at);
    if (lineEnd < 0) throw new SyntaxError('The reply is incomplete.');
    const line = input.slice(at + 1, lineEnd);
    const number = Number(line);
    at = lineEnd + 2;
    if (type === '+') return line;
    if (type === '-') return new CommandError(textOfBytes(line) ?? shownBytes(line));
    if (type === ':') return Number.isSafeInteger(number) ? number : line;
    if ((type !== '$' && type !== '*') || !Number.isInteger(number)) throw new SyntaxError('The reply is not RESP2.');
    if (number < 0) return null;
    if (type === '*') return Array.from({ length: number }, next);
    at += number + 2;
    if (at > input.length) throw new SyntaxError('The reply is incomplete.');
    return input.slice(lineEnd + 2, at - 2);
  };
  const answers: Answer[] = [];
  while (at < input.length) answers.push(next());
  return answers;
}
