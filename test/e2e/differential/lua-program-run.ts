/** Runs a program with EVAL on two servers, and shrinks it to the smallest program on which they differ. */
import type { Command, RespClient } from '../../support/resp-client.ts';
import { type Code, reduced, sourceOf } from './lua-code.ts';
import type { LuaProgram } from './lua-programs.ts';

const KEYS = ['{p}log', '{p}string', '{p}hash', '{p}list'];
const ARGUMENTS = ['first', '2', '', '\x00\xff'];

/** The outcome of a program: its log lines, its reply and the final contents of its keys. */
export type Outcome = readonly string[];

export interface Difference {
  readonly program: string;
  readonly stock: Outcome;
  readonly tested: Outcome;
}

/** Each RESP version has two clients: one for Redis and one for the server under test. */
export type Pairs = Readonly<Record<2 | 3, readonly [stock: RespClient, tested: RespClient]>>;

/** Returns the commands that flush the data, run the program and read its results. */
function commandsFor(source: string): Command[] {
  const [log, string, hash, list] = KEYS;
  return [
    ['FLUSHALL'],
    ['EVAL', Buffer.from(source, 'latin1'), KEYS.length, ...KEYS, ...ARGUMENTS],
    ['LRANGE', log, 0, -1],
    ['GET', string],
    ['HGETALL', hash],
    ['LRANGE', list, 0, -1],
  ];
}

async function outcome(client: RespClient, source: string): Promise<Outcome> {
  const [, reply, log, ...left] = (await client.pipelineRaw(commandsFor(source))).map((bytes) =>
    bytes.toString('latin1'),
  );
  if (reply.startsWith('-BUSY')) throw new Error('a program has not ended');
  return [...log.split(/\r\n\$\d+\r\n/).slice(1), reply, ...left];
}

/**
 * Matches output that may legitimately differ. Differences at or after a matching line are ignored. The sign of NaN
 * depends on the CPU, the sign of 0 depends on nearby constants, addresses differ between processes, and the stack may
 * overflow a little earlier.
 */
const UNSETTLED = /\bnan\b|(table|function|thread|userdata): |stack overflow|(^|[ =:])-0(?![.\d])/;

function firstDifference(stock: Outcome, tested: Outcome): number {
  const at = stock.findIndex((line, index) => line !== tested[index]);
  if (at < 0) return -1;
  return [...stock.slice(0, at + 1), tested[at] ?? ''].some((line) => UNSETTLED.test(line)) ? -1 : at;
}

export class LuaComparison {
  /** Counts the compared log lines, because programs that fail early test little. */
  linesCompared = 0;
  private readonly pairs: Pairs;

  constructor(pairs: Pairs) {
    this.pairs = pairs;
  }

  /** Returns the shrunk difference, or null if both servers behave the same. */
  async difference({ code, resp }: LuaProgram): Promise<Difference | null> {
    if ((await this.compare(code, resp)) === null) return null;
    // A shrunk program may no longer compile, or may use a variable that was removed.
    const isStillDifferent = async (smaller: Code) => {
      const found = await this.compare(smaller, resp);
      return found !== null && !found.stock.some((line) => /Error compiling|nonexistent global/.test(line));
    };
    return this.compare(await reduced(code, isStillDifferent), resp);
  }

  private async compare(code: Code, resp: 2 | 3): Promise<Difference | null> {
    const program = sourceOf(code);
    const [stock, tested] = await Promise.all(this.pairs[resp].map((client) => outcome(client, program)));
    this.linesCompared += stock.length;
    const at = firstDifference(stock, tested);
    return at < 0 ? null : { program, stock: stock.slice(at), tested: tested.slice(at) };
  }
}
