/** Reads replies of commands (RESP2) as JavaScript values, for routes that read few and small ones. */
export class CommandError extends Error {}

/** A parsed reply. Its strings are decoded as UTF-8. */
export type ReplyValue = string | number | null | CommandError | ReplyValue[];

/** Parses the replies in buf[start, end), which must be whole. */
export function readReplies(buf: Buffer, start: number, end: number): ReplyValue[] {
  const values: ReplyValue[] = [];
  let pos = start;
  const line = (): string => {
    const from = pos + 1;
    pos = buf.indexOf('\n', from) + 1;
    return buf.toString('utf8', from, pos - 2);
  };
  const value = (): ReplyValue => {
    const type = String.fromCharCode(buf[pos]);
    const text = line();
    if (type === '+') return text;
    if (type === '-') return new CommandError(text);
    const number = Number(text);
    if (type === ':') return number;
    if (number < 0) return null;
    if (type === '*') return Array.from({ length: number }, value);
    pos += number + 2;
    return buf.toString('utf8', pos - number - 2, pos - 2);
  };
  while (pos < end) values.push(value());
  return values;
}

/** Returns the position after the reply that begins at `pos`, which must be whole. */
export function replyEnd(buf: Buffer, pos: number): number {
  // `left` counts the replies that are still to be skipped. Elements of an array are replies, too.
  for (let left = 1; left > 0; left--) {
    const next = buf.indexOf(10, pos) + 1;
    const type = buf[pos];
    const isString = type === 36;
    const number = isString || type === 42 ? Number(buf.toString('latin1', pos + 1, next - 2)) : -1;
    pos = isString && number >= 0 ? next + number + 2 : next;
    if (!isString && number > 0) left += number;
  }
  return pos;
}
