/** Runs a program with EVAL on two servers, and finds the smallest one that they still run differently. */
import type { Command, RespClient } from '../../support/resp-client.ts';
import { type Code, reduced, sourceOf } from './lua-code.ts';
import type { LuaProgram } from './lua-programs.ts';

const KEYS = ['{p}log', '{p}string', '{p}hash', '{p}list'];
const ARGUMENTS = ['first', '2', '', '\x00\xff'];

/** What a program did: its log line by line, the reply, and what it left in its keys. */
export type Outcome = readonly string[];

export interface Difference {
  readonly program: string;
  readonly stock: Outcome;
  readonly tested: Outcome;
}

/** Two clients for each version of RESP: of stock, and of the server under test. */
export type Pairs = Readonly<Record<2 | 3, readonly [stock: RespClient, tested: RespClient]>>;

/** Empties the data set, too. */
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
 * What such a line leads to is not compared: the sign of "not a number" is the processor's and that of 0 depends on the constants around, addresses
 * are the process's, and nested calls may end a little earlier.
 */
const UNSETTLED = /\bnan\b|(table|function|thread|userdata): |stack overflow|(^|[ =:])-0(?![.\d])/;

function firstDifference(stock: Outcome, tested: Outcome): number {
  const at = stock.findIndex((line, index) => line !== tested[index]);
  if (at < 0) return -1;
  return [...stock.slice(0, at + 1), tested[at] ?? ''].some((line) => UNSETTLED.test(line)) ? -1 : at;
}

export class LuaComparison {
  /** Of logs. Programs that soon fail compare little. */
  linesCompared = 0;
  private readonly pairs: Pairs;

  constructor(pairs: Pairs) {
    this.pairs = pairs;
  }

  /** Null: both do the same. */
  async difference({ code, resp }: LuaProgram): Promise<Difference | null> {
    if ((await this.compare(code, resp)) === null) return null;
    // without some of its statements a program may be none any more, or end with what it lacks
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
