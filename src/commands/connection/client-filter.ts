/**
 * The filters of CLIENT LIST and CLIENT KILL, as supported by Redis and Valkey 9. A connection must match all given
 * filters. If an option is repeated, its last value applies.
 */

import { ERR } from '../../engine/api/errors.ts';
import { CAPABILITY_LETTERS, flagLetters, isOfType, KNOWN_FLAG_LETTERS } from '../../engine/api/session/client-line.ts';
import type { Session } from '../../engine/api/session/session.ts';
import type { ClientInfo } from '../../engine/stats/client-info.ts';
import { hostOf } from '../../env/addresses.ts';
import type { Args } from '../../resp/args.ts';
import { parseLong } from '../../resp/numbers.ts';
import type { ReplyWriter } from '../../resp/reply-writer.ts';

type ClientPredicate = (info: ClientInfo) => boolean;
/** Parses the filter value in argument `i` and returns a predicate for it, or null after an error reply. */
type FilterParser = (session: Session, args: Args, i: number, reply: ReplyWriter) => ClientPredicate | null;

const CLIENT_TYPES = ['normal', 'slave', 'replica', 'pubsub', 'master', 'primary'];

/** Parses a positive integer argument. Returns NaN after an error reply. */
function positive(args: Args, i: number, name: string, reply: ReplyWriter): number {
  const value = parseLong(args.buf, args.starts[i], args.ends[i]);
  if (value > 0) return value;
  return reply.reject(
    `ERR ${name} ${Number.isNaN(value) ? 'is not an integer or out of range' : 'should be greater than 0'}`,
    Number.NaN,
  );
}

/** Returns a parser for a filter that compares its value with one string field of the client record. */
function textTest(textOf: (info: ClientInfo) => string): FilterParser {
  return (_session, args, i) => {
    const wanted = args.text(i);
    return (info) => textOf(info) === wanted;
  };
}

/**
 * Returns a parser for MAXAGE or IDLE. The filter matches if at least the given number of seconds has passed since the
 * timestamp that `timeOf` returns.
 */
function ageTest(name: string, timeOf: (info: ClientInfo) => number): FilterParser {
  return (session, args, i, reply) => {
    const seconds = positive(args, i, name, reply);
    const { nowMs } = session;
    return Number.isNaN(seconds) ? null : (info) => Math.floor((nowMs - timeOf(info)) / 1000) >= seconds;
  };
}

/** Returns a parser for a filter whose value is a set of flag letters. A connection matches if it has all of them. */
function letterTest(name: string, known: string, lettersOf: (info: ClientInfo) => string): FilterParser {
  return (_session, args, i, reply) => {
    const wanted = [...new Set(args.text(i))];
    if (wanted.some((letter) => !known.includes(letter)))
      return reply.reject(`ERR Unknown ${name} found in the provided filter: ${args.text(i)}`, null);
    return (info) => wanted.every((letter) => lettersOf(info).includes(letter));
  };
}

const typeTest: FilterParser = (_session, args, i, reply) => {
  const type = args.text(i).toLowerCase();
  if (!CLIENT_TYPES.includes(type)) return reply.reject(`ERR Unknown client type '${args.text(i)}'`, null);
  return (info) => isOfType(info, type);
};

const userTest: FilterParser = ({ server }, args, i, reply) => {
  const user = server.users.find(args.text(i));
  return user === null
    ? reply.reject(`ERR No such user '${args.text(i)}'`, null)
    : (info) => info.userNumber === user.number;
};

const databaseTest: FilterParser = (session, args, i, reply) => {
  const db = parseLong(args.buf, args.starts[i], args.ends[i]);
  if (Number.isNaN(db)) return reply.reject('ERR DB is not an integer or out of range', null);
  const last = session.server.settings.number('databases') - 1;
  return db >= 0 && db <= last
    ? (info) => info.db === db
    : reply.reject(`ERR DB number should be between 0 and ${last}`, null);
};

/** Single-value filters that can be negated with the prefix NOT-. */
const INVERTIBLE: Readonly<Record<string, FilterParser>> = {
  type: typeTest,
  user: userTest,
  addr: textTest((info) => info.addr),
  laddr: textTest((info) => info.laddr),
  // Substitute NUL for a missing name, so that the filter NAME "" does not match unnamed connections.
  name: textTest((info) => (info.name === '' ? '\0' : info.name)),
  flags: letterTest('flags', KNOWN_FLAG_LETTERS, flagLetters),
  'lib-name': textTest((info) => info.libName),
  'lib-ver': textTest((info) => info.libVersion),
  db: databaseTest,
  capa: letterTest('capa', CAPABILITY_LETTERS.all, CAPABILITY_LETTERS.of),
  ip: textTest((info) => hostOf(info.addr)),
};
const PLAIN: Readonly<Record<string, FilterParser>> = {
  maxage: ageTest('maxage', (info) => info.createdMs),
  idle: ageTest('idle', (info) => info.lastMs),
};

/** The filter of one CLIENT LIST or CLIENT KILL call. Call `read` once, then `matches` for each connection. */
export class ClientFilter {
  private readonly tests = new Map<string, ClientPredicate>();
  private skipsCaller: boolean;
  private readonly session: Session;

  /** `skipsCaller` is the default of SKIPME. */
  constructor(session: Session, skipsCaller: boolean) {
    this.session = session;
    this.skipsCaller = skipsCaller;
  }

  /** Parses the options starting at argument 2. Returns false after an error reply. */
  read(args: Args, reply: ReplyWriter): boolean {
    for (let i = 2; i < args.count;) {
      if (i + 1 >= args.count) return reply.reject(ERR.SYNTAX, false);
      const next = this.readOption(args, i, reply);
      if (next === 0) return false;
      i = next;
    }
    return true;
  }

  /** Parses the option at argument `i`. Returns the index of the next option, or 0 after an error reply. */
  private readOption(args: Args, i: number, reply: ReplyWriter): number {
    const word = args.text(i).toLowerCase();
    const isInverted = word.startsWith('not-');
    const name = isInverted ? word.slice(4) : word;
    if (name === 'id') return this.readIds(args, i, isInverted, reply);
    if (word === 'skipme') return this.readSkipMe(args, i, reply);
    const reader = Object.hasOwn(INVERTIBLE, name) ? INVERTIBLE[name] : Object.hasOwn(PLAIN, word) ? PLAIN[word] : null;
    if (reader === null) return reply.reject(ERR.SYNTAX, 0);
    const test = reader(this.session, args, i + 1, reply);
    if (test === null) return 0;
    this.tests.set(word, isInverted ? (info) => !test(info) : test);
    return i + 2;
  }

  /**
   * Parses one or more client IDs after argument `i`. Returns the index after the last ID, or 0 after an error reply.
   */
  private readIds(args: Args, i: number, isInverted: boolean, reply: ReplyWriter): number {
    const ids = new Set<number>();
    let at = i + 1;
    for (; at < args.count; at++) {
      const id = parseLong(args.buf, args.starts[at], args.ends[at]);
      if (Number.isNaN(id) && at > i + 1) break;
      if (!(id > 0)) return reply.reject('ERR client-id should be greater than 0', 0);
      ids.add(id);
    }
    this.tests.set(isInverted ? 'not-id' : 'id', (info) => ids.has(info.id) !== isInverted);
    return at;
  }

  private readSkipMe(args: Args, i: number, reply: ReplyWriter): number {
    this.skipsCaller = args.equalsIgnoreCase(i + 1, 'yes');
    if (this.skipsCaller || args.equalsIgnoreCase(i + 1, 'no')) return i + 2;
    return reply.reject(ERR.SYNTAX, 0);
  }

  matches(info: ClientInfo): boolean {
    if (this.skipsCaller && info.id === this.session.id) return false;
    for (const test of this.tests.values()) if (!test(info)) return false;
    return true;
  }
}
