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
