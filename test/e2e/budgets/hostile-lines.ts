/**
 * Generates worst-case invocations ("lines") of a command from its argument specification in the command table, so that
 * a new command is covered without editing this file. Each line contains the required arguments and one optional part.
 * At most one argument gets a hostile value, and repeatable arguments are repeated many times.
 */
import type { Command } from '../../../src/engine/api/command.ts';
import type { CommandDocArgument } from '../../../src/engine/api/spec/spec.ts';
import { poolOf } from '../fuzz/argument-values.ts';
import { nestedArrays, TYPES } from './large-values.ts';

/** Generates an argument value. `n` is the repetition index, for arguments whose values must be distinct. */
type Value = (n: number) => string;

/**
 * Lengths of repeated argument lists. Shorter lists are included because features reject lists that exceed their own
 * limits.
 */
export const REPEATS = [90, 1000, 20_000];
const MAX_LINE_BYTES = 6 * 2 ** 20;

const fixed = (...texts: string[]): Value[] => texts.map((text) => () => text);
const times = (count: number, text: string, between: string): string => Array(count).fill(text).join(between);
const numbered = (...texts: string[]): Value[] => texts.map((text) => (n) => `${text}.x${n}`);

const LONG_TEXT = 'a'.repeat(2 ** 20);
const DEEP = '$..*..*..*..*..*';
const WIDE = `$[${times(21_000, '""', ',')}]`;
const PATHS = [
  ...numbered(DEEP, '$..*..*..*', WIDE, `$..[?${'$..[?'.repeat(20)}@${']'.repeat(21)}`),
  ...fixed('$..*', `$[${times(16_000, '"b"', ',')}]`, `$[${times(16_000, '"a"', ',')}][*]`, '$..[?@=~"(x+x+){20}y"]'),
];
const QUERIES = fixed(
  times(1000, '"w1 w0"', '|'),
  Array.from({ length: 120 }, (_, i) => `%%%zzzzz${i}%%%`).join('|'),
  Array.from({ length: 120 }, (_, i) => `*zz${i}*`).join('|'),
  Array.from({ length: 120 }, (_, i) => `w'*${'?'.repeat(900)}z${i}'`).join('|'),
  times(2000, '-@n:[-9,-1]', ' '),
  `${'-('.repeat(60)}w1${')'.repeat(60)}`,
);
const EXPRESSIONS = fixed(
  times(500, 'strlen(upper(@a))', '+'),
  `${'format("%s%s",@a,'.repeat(60)}@a${')'.repeat(60)}`,
  `split(@a," ")`,
);
const FILTERS = fixed(
  times(10_000, '0.5 in .a', ' or '),
  times(10_000, '"xy" in .b', ' or '),
  `${'!('.repeat(9000)}1${')'.repeat(9000)}`,
);

/**
 * Hostile values by argument. The first pattern that matches `<command> <argument>` applies. Arguments that match no
 * pattern get the values in BY_TYPE.
 */
const HOSTILE: readonly (readonly [RegExp, readonly Value[]])[] = [
  [/^json\.\S+ path$/, PATHS],
  [/^ft\.\S+ (identifier|field)$/, [...PATHS, ...fixed('$')]],
  [/^json\.\S+ value$/, fixed(nestedArrays(60), `"${LONG_TEXT}"`, `[${times(300_000, '{}', ',')}]`)],
  [/^ft\.\S+ query$/, QUERIES],
  [/^ft\.\S+ expression$/, EXPRESSIONS],
  [/^vsim expression$/, FILTERS],
  [/^argrep (match|glob)$/, fixed(`${'a'.repeat(20_000)}b`, `*${'a'.repeat(20_000)}b`)],
  [/^argrep re$/, [() => '(a{1,250}){4}b', (n) => `${'[ab]{255}'.repeat(200)}${n}`]],
  [/ pattern$/, fixed(`${'*a'.repeat(200)}b`, `*${'a'.repeat(20_000)}b`, '#')],
  // Names, timeouts and script code get no hostile values.
  [/ (index|timeout|script|function|function-code|sha1)$/, []],
];

/** Overrides for arguments where the fuzzer's first ordinary value would make the command return early. */
const ORDINARY: readonly (readonly [RegExp, Value])[] = [
  [/^ts\.create key$/, () => 'target'],
  [/^ft\.create index$/, () => 'new'],
  [/^ft\.(alter|dropindex|alias\w+) index$/, () => 'old'],
  // Scorers and summaries only do work if the query contains terms. Every document contains these two terms.
  [/^ft\.(search|hybrid) query$/, () => 'w1 w2'],
  [/^ft\.hybrid vector-field$/, () => '@v'],
  [/^ft\.hybrid vector$/, () => 'abcd'],
  [/^ft\.hybrid \S*score$/, () => 'score'],
  [/^ft\.hybrid (k|window)$/, () => '100000'],
  [/^ft\.\S+ identifier$/, (n) => `$.x${n}`],
  [/^ft\.\S+ attribute$/, (n) => `x${n}`],
  [/^ft\.\S+ (field|property|arg)$/, () => '@a'],
  [/^ft\.\S+ expression$/, () => 'strlen(@a)'],
  [/^ft\.\S+ function$/, () => 'TOLIST'],
  [/^ft\.\S+ name$/, (n) => `x${n}`],
  [/^ft\.search numeric-field$/, () => 'n'],
  [/^ft\.search geo-field$/, () => 'g'],
  [/^ft\.search min$/, () => '19999'],
  [/^ft\.search max$/, () => '+inf'],
  [/^ft\.\S+ dialect$/, () => '2'],
  [/^json\.(arr\w+) path$/, () => '$..a'],
  [/^json\.\S+ path$/, () => '$.*'],
  [/^json\.strappend value$/, () => '"x"'],
  [/^x\w+ id$/, () => '1-1'],
  [/^ar\w+ end$/, () => '999999'],
  [/^xread id$/, () => '0'],
  [/^(xrange|xrevrange|vrange) start$/, () => '-'],
  [/^(xrange|xrevrange|vrange) end$/, () => '+'],
  [/ start$/, () => '0'],
  [/ (end|stop)$/, () => '-1'],
  [/^(?!bit|x|json).* (count|num|rows)$/, () => '100000'],
];

const BY_TYPE: Partial<Record<CommandDocArgument['type'], readonly Value[]>> = {
  integer: fixed('4000000000', '-4000000000', '100000000'),
  double: fixed('1e-18', '1e18'),
  string: [() => LONG_TEXT, (n) => `a${n}`],
};

interface Choices {
  readonly command: Command;
  /** Name of the key or search index that the command operates on. */
  readonly subject: string;
  /** The selected optional arguments and `oneof` alternatives, as a path from the outermost to the innermost. */
  readonly taken: readonly CommandDocArgument[];
  readonly hostile: readonly [CommandDocArgument, Value] | null;
  readonly repeats: number;
}

export interface Line {
  readonly words: readonly string[];
  readonly subject: string;
}

function hostileValues({ fullName }: Command, argument: CommandDocArgument): readonly Value[] {
  const named = HOSTILE.find(([pattern]) => pattern.test(`${fullName} ${argument.name}`));
  return named?.[1] ?? BY_TYPE[argument.type] ?? [];
}

function valueFor(argument: CommandDocArgument, { command, subject, hostile }: Choices): Value {
  if (hostile?.[0] === argument) return hostile[1];
  const named = ORDINARY.find(([pattern]) => pattern.test(`${command.fullName} ${argument.name}`));
  if (named !== undefined) return named[1];
  const isTarget = /dest/.test(argument.name) || argument.token !== undefined;
  if (argument.type === 'key') return fixed(isTarget ? 'target' : subject)[0];
  const isIndex = argument.name === 'index' && argument.type === 'string';
  return fixed(isIndex ? subject : poolOf(command.fullName, argument).ordinary[0])[0];
}

/**
 * Returns whether `argument` is repeated in the line. Of nested repeatable arguments, only the innermost selected one
 * is repeated.
 */
function isRepeated(argument: CommandDocArgument, choices: Choices): boolean {
  return argument.multiple === true && !partsOf(argument, choices).some((part) => hasList(part, choices));
}

function hasList(argument: CommandDocArgument, choices: Choices): boolean {
  return argument.multiple === true || partsOf(argument, choices).some((part) => hasList(part, choices));
}

function partsOf(
  { type, arguments: parts = [] }: Pick<CommandDocArgument, 'type' | 'arguments'>,
  { taken }: Choices,
): CommandDocArgument[] {
  if (type === 'oneof') return [parts.find((part) => taken.includes(part)) ?? parts[0]];
  // Always includes `attribute`, because index fields need distinct names, and `dialect`, because dialect 1 rejects
  // some of the hostile queries.
  return parts.filter((part) => !part.optional || taken.includes(part) || ['attribute', 'dialect'].includes(part.name));
}

/** Generates the arguments for repetition number `n`. */
type Words = (n: number) => string[];

function wordsOfList(parts: readonly CommandDocArgument[], choices: Choices): Words {
  const makers = parts.map((part) => wordsOf(part, choices));
  const counts = [...parts.keys()].filter((i) => /^(num|nargs)/.test(parts[i].name) && parts[i + 1]?.multiple);
  return (n) => {
    const groups = makers.map((make) => make(n));
    for (const i of counts) {
      const items = isRepeated(parts[i + 1], choices) ? choices.repeats : 1;
      groups[i].splice(-1, 1, String(parts[i].name === 'nargs' ? groups[i + 1].length : items));
    }
    if (parts[0]?.name === 'words' && parts[0].type === 'integer') groups[0] = [String(groups.flat().length - 1)];
    return ([] as string[]).concat(...groups);
  };
}

function wordsOf(argument: CommandDocArgument, choices: Choices): Words {
  const token = argument.token === undefined ? [] : [argument.token];
  if (argument.type === 'pure-token') return () => token;
  const parts = partsOf(argument, choices);
  const value = valueFor(argument, choices);
  const one: Words = argument.arguments !== undefined ? wordsOfList(parts, choices) : (n) => [value(n)];
  if (!isRepeated(argument, choices)) return (n) => [...token, ...one(n)];
  return () => {
    const words: string[] = [];
    for (let n = 0; n < choices.repeats; n++)
      words.push(...(n === 0 || argument.multipleToken ? token : []), ...one(n));
    return words;
  };
}

/**
 * Yields the path to each argument in the tree: its enclosing arguments, outermost first, followed by the argument
 * itself.
 */
function* pathsOf(
  list: readonly CommandDocArgument[] = [],
  outer: CommandDocArgument[] = [],
): Iterable<CommandDocArgument[]> {
  for (const argument of list) {
    yield [...outer, argument];
    yield* pathsOf(argument.arguments, [...outer, argument]);
  }
}

function subjectsOf({ spec }: Command): string[] {
  if (spec.group === 'search') return ['documents', 'hashes'];
  if (spec.group === 'bitmap') return ['string'];
  if (TYPES.includes(spec.group)) return [spec.group];
  return spec.group === 'generic' && spec.keys.length > 0 ? ['list', 'json'] : ['string'];
}

/**
 * Yields the worst-case invocations of `command`, without duplicates. `repeats` gives the lengths of repeated argument
 * lists.
 */
export function* hostileLines(command: Command, repeats: readonly number[] = REPEATS): Iterable<Line> {
  const name = command.fullName.toUpperCase().split('|');
  const seen = new Set<string>();
  const top = { type: 'block', arguments: command.spec.arguments } as const;
  for (const subject of subjectsOf(command))
    for (const taken of [[], ...pathsOf(command.spec.arguments)]) {
      const last = taken.at(-1);
      for (const value of [null, ...(last === undefined ? [] : hostileValues(command, last))]) {
        const choices: Choices = { command, subject, taken, hostile: value && [last!, value], repeats: 1 };
        const wordsFor = (count: number): string[] =>
          wordsOfList(partsOf(top, choices), { ...choices, repeats: count })(0);
        const [once, twice] = [wordsFor(1).join(' '), wordsFor(2).join(' ')];
        if (seen.size === seen.add(twice).size) continue;
        const most = once === twice ? 1 : Math.ceil(MAX_LINE_BYTES / (twice.length - once.length + 8));
        for (const count of new Set(repeats.map((count) => Math.min(count, most))))
          yield { words: [...name, ...wordsFor(count)], subject };
      }
    }
}
