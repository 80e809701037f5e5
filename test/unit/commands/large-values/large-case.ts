/** Cases for commands on large values. test/unit/commands/large-data.test.ts runs them. */
export type Word = string | number | Buffer;
export type Command = readonly Word[];
/** Generates the commands for a data set of `n` elements. */
export type Make = (n: number) => Iterable<Command>;

export interface LargeCase {
  /** The full name of the command: `xinfo|stream`. */
  readonly command: string;
  /** Distinguishes several cases of one command. */
  readonly variant?: string;
  /** Runs before each measurement, in the same connection. */
  readonly before?: Make;
  /** The measured commands. `last`: the payload of the last reply to `before`. */
  readonly run: (n: number, last: Buffer) => Iterable<Command>;
}

/** Cases that share the data created by `fill`. The cases must not modify that data. */
export interface LargeGroup {
  readonly subject: string;
  readonly fill: Make;
  readonly cases: readonly LargeCase[];
}

/** Encodes a command as RESP, efficiently even for millions of arguments. Strings are encoded as latin1. */
export function encode(command: Command): Buffer {
  const parts: Buffer[] = [];
  let text = `*${command.length}\r\n`;
  for (const word of command) {
    if (Buffer.isBuffer(word)) {
      parts.push(Buffer.from(`${text}$${word.length}\r\n`, 'latin1'), word);
      text = '\r\n';
    } else {
      const written = String(word);
      text += `$${written.length}\r\n${written}\r\n`;
    }
  }
  parts.push(Buffer.from(text, 'latin1'));
  return parts.length === 1 ? parts[0] : Buffer.concat(parts);
}

/** Elements per command while data is created. */
const BATCH = 1000;

/** Returns `element(0)` … `element(n - 1)`. The results of several `elements` functions are interleaved. */
export function words(n: number, ...elements: ((i: number) => Word)[]): Word[] {
  const all: Word[] = [];
  for (let i = 0; i < n; i++) for (const element of elements) all.push(element(i));
  return all;
}

/**
 * Yields commands that consist of `head` and the arguments for up to BATCH elements, until all `n` elements are
 * covered.
 */
export function* inBatches(n: number, head: readonly Word[], ...elements: ((i: number) => Word)[]): Iterable<Command> {
  for (let from = 0; from < n; from += BATCH) {
    const shifted = elements.map((element) => (i: number) => element(from + i));
    yield [...head, ...words(Math.min(BATCH, n - from), ...shifted)];
  }
}

/** Yields `command(i)` for each i from 0 to n - 1. */
export function* each(n: number, command: (i: number) => Command): Iterable<Command> {
  for (let i = 0; i < n; i++) yield command(i);
}

/**
 * Maps `i` to a pseudo-random index below `n`. The mapping is a permutation of 0 … n - 1, unless `n` is a multiple of
 * the multiplier.
 */
export function scattered(i: number, n: number): number {
  return (i * 7_368_787) % n;
}

/** A case of one command. */
export function one(command: string, run: (n: number) => Command, more: Partial<LargeCase> = {}): LargeCase {
  return { command, run: (n) => [run(n)], ...more };
}

/** A case that changes key `t`, a copy of key `a`. */
export function onCopy(command: string, run: (n: number) => Command, more: Partial<LargeCase> = {}): LargeCase {
  return one(command, run, { before: () => [['COPY', 'a', 't', 'REPLACE']], ...more });
}

/** A case that creates key `t`. */
export function onNew(command: string, run: (n: number) => Command, more: Partial<LargeCase> = {}): LargeCase {
  return one(command, run, { before: () => [['DEL', 't']], ...more });
}

/** A case of many commands that each access one place in a large value. */
export function many(
  command: string,
  run: (i: number, n: number) => Command,
  more: Partial<LargeCase> = {},
): LargeCase {
  return { command, run: (n) => each(Math.ceil(n / 100), (i) => run(scattered(i, n), n)), ...more };
}
