/** ARSCAN and ARGREP, which list all elements in a range, or those that satisfy predicates on their bytes. */
import type { Budget } from '../../engine/api/budget.ts';
import type { CommandContext } from '../../engine/api/command-context.ts';
import { arityErrorOf, CommandError } from '../../engine/api/command-error.ts';
import { ERR } from '../../engine/api/errors.ts';
import { longAt } from '../../engine/api/integer-arguments.ts';
import type { Args } from '../../resp/args.ts';
import { STAR } from '../../resp/ascii.ts';
import type { ReplyWriter } from '../../resp/reply-writer.ts';
import { globMatch, lower } from '../../storage/keyspace/patterns/glob.ts';
import { indexArgument, replyIndex, replyValue, scanKey } from './array-access.ts';
import { MAX_REGEX_BYTES, regexPredicate } from './posix-regex.ts';
import type { Element } from './slices.ts';
import { MAX_INDEX } from './sparse-arrays.ts';

type Listing = { from: bigint; to: bigint; limit: number; withValues: boolean };
type Predicate = (element: Element) => boolean;
type PredicateFactory = (pattern: Buffer, ignoresCase: boolean, budget: Budget) => Predicate;

const PREDICATES = new Map<string, PredicateFactory>([
  ['exact', exactPredicate],
  ['match', substringPredicate],
  ['glob', globPredicate],
  ['re', regexPredicate],
]);
const MAX_PREDICATES = 250;
/** Longer than every keyword. */
const MAX_WORD_BYTES = 11;
const WORK_PER_TEST = 8;

/** ARSCAN key start end [LIMIT limit] */
export function arscan(ctx: CommandContext, args: Args, reply: ReplyWriter): void {
  const [from, to] = [indexArgument(args, 2), indexArgument(args, 3)];
  if (args.count !== 4 && args.count !== 6) throw arityErrorOf(args);
  if (args.count === 6 && !args.equalsIgnoreCase(4, 'limit')) return reply.error(ERR.SYNTAX);
  const limit = args.count === 6 ? limitArgument(args, 5) : Number.POSITIVE_INFINITY;
  replyMatches(ctx, { from, to, limit, withValues: true }, () => true, reply);
}

/** ARGREP key start end predicate [predicate …] [AND | OR] [LIMIT limit] [WITHVALUES] [NOCASE], in any order */
export function argrep(ctx: CommandContext, args: Args, reply: ReplyWriter): void {
  const { budget } = ctx;
  const [from, to] = [boundArgument(args, 2), boundArgument(args, 3)];
  const { patterns, needsAll, ignoresCase, limit, withValues } = parseOptions(args);
  const predicates = patterns.map(([create, pattern]) => create(pattern, ignoresCase, budget));
  const isMatch: Predicate = (element) => {
    budget.spend(WORK_PER_TEST * predicates.length);
    for (let i = 0; i < predicates.length; i++) if (predicates[i](element) !== needsAll) return !needsAll;
    return needsAll;
  };
  replyMatches(ctx, { from, to, limit, withValues }, isMatch, reply);
}

function replyMatches(ctx: CommandContext, listing: Listing, isMatch: Predicate, reply: ReplyWriter): void {
  const mark = reply.mark();
  let count = 0;
  scanKey(ctx, listing.from, listing.to, (element) => {
    if (!isMatch(element)) return true;
    if (listing.withValues) reply.array(2);
    replyIndex(reply, element.index);
    if (listing.withValues) replyValue(reply, element);
    return ++count < listing.limit;
  });
  reply.arrayBefore(mark, count);
}

function limitArgument(args: Args, arg: number): number {
  const limit = longAt(args, arg);
  if (!(limit > 0)) throw new CommandError(Number.isNaN(limit) ? ERR.NOT_INTEGER : 'ERR LIMIT must be positive');
  return limit;
}

function boundArgument(args: Args, arg: number): bigint {
  if (args.equalsIgnoreCase(arg, '-')) return 0n;
  return args.equalsIgnoreCase(arg, '+') ? MAX_INDEX : indexArgument(args, arg);
}

function parseOptions(args: Args) {
  const patterns: [PredicateFactory, Buffer][] = [];
  const options = { patterns, needsAll: false, limit: Number.POSITIVE_INFINITY, withValues: false, ignoresCase: false };
  for (let arg = 4; arg < args.count; arg++) {
    const word = args.textPrefix(arg, MAX_WORD_BYTES).toLowerCase();
    const create = PREDICATES.get(word);
    if (word === 'and' || word === 'or') options.needsAll = word === 'and';
    else if (word === 'withvalues') options.withValues = true;
    else if (word === 'nocase') options.ignoresCase = true;
    else if (++arg === args.count) throw new CommandError(ERR.SYNTAX);
    else if (word === 'limit') options.limit = limitArgument(args, arg);
    else if (create === undefined) throw new CommandError(ERR.SYNTAX);
    else if (patterns.length === MAX_PREDICATES)
      throw new CommandError(`ERR too many predicates, maximum is ${MAX_PREDICATES}`);
    else if (word === 're' && args.length(arg) > MAX_REGEX_BYTES)
      throw new CommandError(`ERR regular expression is too long, maximum is ${MAX_REGEX_BYTES} bytes`);
    else patterns.push([create, args.buf.subarray(args.starts[arg], args.ends[arg])]);
  }
  if (patterns.length === 0) throw new CommandError(ERR.SYNTAX);
  return options;
}

/** Returns true if `pattern` occurs at offset `at` of `buf`, and charges the bytes that were compared. */
function occursAt(buf: Buffer, at: number, pattern: Buffer, ignoresCase: boolean, budget: Budget): boolean {
  let i = 0;
  if (ignoresCase) while (i < pattern.length && lower(buf[at + i]) === lower(pattern[i])) i++;
  else while (i < pattern.length && buf[at + i] === pattern[i]) i++;
  budget.spend(i + 1);
  return i === pattern.length;
}

function exactPredicate(pattern: Buffer, ignoresCase: boolean, budget: Budget): Predicate {
  return ({ buf, start, end }) => end - start === pattern.length && occursAt(buf, start, pattern, ignoresCase, budget);
}

function substringPredicate(pattern: Buffer, ignoresCase: boolean, budget: Budget): Predicate {
  if (pattern.length === 0) return () => true;
  // An occurrence can begin only where the first byte matches. Setting this bit folds the case of a letter.
  const caseBit = ignoresCase ? 0x20 : 0;
  const first = pattern[0] | caseBit;
  return ({ buf, start, end }) => {
    budget.spend(end - start);
    for (let at = start, last = end - pattern.length; at <= last; at++)
      if ((buf[at] | caseBit) === first && occursAt(buf, at, pattern, ignoresCase, budget)) return true;
    return false;
  };
}

/** Charges the worst case in advance, because `globMatch` cannot be interrupted: it retries what follows a star. */
function globPredicate(pattern: Buffer, ignoresCase: boolean, budget: Budget): Predicate {
  const firstStar = pattern.indexOf(STAR);
  const retried = firstStar < 0 ? 0 : pattern.length - firstStar;
  return ({ buf, start, end }) => {
    // Unlike in KEYS, `*` does not match the empty string.
    if (start === end) return pattern.length === 0;
    budget.spend(pattern.length + ((end - start) * retried) / 2);
    return globMatch(pattern, 0, pattern.length, buf, start, end, ignoresCase);
  };
}
