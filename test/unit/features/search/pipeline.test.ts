/** Tests the expressions and stages of the aggregation pipeline, without a server. */
import { describe, expect, test } from 'vitest';
import type { Budget } from '../../../../src/engine/api/budget.ts';
import { parseExpression } from '../../../../src/features/search/aggregate/expression.ts';
import { reducerFor } from '../../../../src/features/search/aggregate/reducers.ts';
import { numberText, type Row, type Value } from '../../../../src/features/search/aggregate/row-values.ts';
import {
  filterStage,
  GroupStage,
  Pipeline,
  SortStage,
  type Stage,
} from '../../../../src/features/search/aggregate/stages.ts';
import { budgetWith, pausesOf } from '../../../support/budgets.ts';

/** This is 2024-02-29T13:05:09Z, a Thursday. */
const TIME = 1_709_211_909;

function evaluate(
  text: string,
  values: Record<string, Value> = { n: 7, digits: '12', t: TIME, 'a-b': 1, none: null },
): Value {
  const expression = parseExpression(text, { use() {}, parameter: (name) => `<${name}>` }, budgetWith());
  return expression({ id: '', values: new Map(Object.entries(values)) });
}

describe('an expression', () => {
  test.each<[string, Value]>([
    ['1 + 2 * 3 ^ 2 - 8 / 4 - 1', 16],
    ['2 ^ 3 ^ 2 + @n % 4 + -@n', 508],
    ['@n-1', 6],
    ['@a\\-b + .5e1', 6],
    ['1 || 0 && 0', 1],
    ['!(@n > 7) && @digits > 9 && @digits < "9"', 1],
    ['@n == "seven" || 0/0 == 0/0 || @none != NULL', 0],
    ['exists(@missing) && @missing > 1 || exists(@none)', 0],
    ['case(@n > 5, "high", @missing)', 'high'],
    ["format(\"%s%%, %s %s\", @n, $p, 'it\\'s')", "7%, <p> it's"],
    ['upper("\xc3\xa9a")', '\xc3\x89A'],
    ['lower("\xc9A")', '\xc9a'],
    ['split(" a;b ,, c", ",;")', ['a', 'b', 'c']],
    ['startswith("abc", "ab") + strlen(to_str(1.5)) + to_number("2")', 6],
    ['timefmt(@t)', '2024-02-29T13:05:09Z'],
    ['timefmt(@t, "%a %e %B %y, %I%p, day %j")', 'Thu 29 February 24, 01PM, day 060'],
    ['timefmt(1e300)', null],
    ['parsetime("2024-02-29T13:05:09Z", "%FT%TZ")', TIME],
    ['parsetime("2 jan 70", "%d %b %y")', 86_400],
    ['parsetime("2024-13", "%Y-%m")', null],
    ['parsetime("2024-01-45", "%F")', null],
    ['parsetime("2024 25:00", "%Y %R")', null],
    ['parsetime("1970-01-02T13:05", "%F")', 86_400],
    ['parsetime("2  January 70", "%d %b %y")', 86_400],
    ['parsetime("2 Jan 70", "%d %B %y")', 86_400],
    ['timefmt(@t * 1000, "%Y")', '56132'],
    [
      'format("%s %s %s %s %s", year(@t), monthofyear(@t), dayofmonth(@t), dayofweek(@t), dayofyear(@t))',
      '2024 1 29 4 59',
    ],
    ['format("%s %s %s", @t - minute(@t), @t - hour(@t), @t - day(@t))', '9 309 47109'],
    ['timefmt(month(@t))', '2024-02-01T00:00:00Z'],
    ['floor(geodistance("13.361389,38.115556", 15.087269, 37.502669))', 166_274],
  ])('%s evaluates to the expected value', (text, expected) => expect(evaluate(text)).toEqual(expected));

  test.each([
    ['', 'Syntax error'],
    ['1 +', 'Syntax error'],
    ['1 2', 'Syntax error at offset 2'],
    ['"open', 'Syntax error'],
    ['constructor(1)', 'Unknown function'],
    ['price', 'Unknown symbol'],
    ['abs(1, 2)', 'Wrong number'],
    ['"a" + 1', 'Could not convert'],
    ['timefmt(1, "%Q")', 'not supported'],
    ['matched_terms()', 'not supported'],
  ])('%s is refused', (text, error) => expect(() => evaluate(text)).toThrow(error));

  test('fails if it exceeds the limit on nesting depth, length, result size or work', () => {
    for (const opener of ['(', '!', '2^', 'abs(']) expect(() => evaluate(opener.repeat(900))).toThrow('too deeply');
    expect(evaluate(`0${'+1'.repeat(1000)}`)).toBe(1000);
    expect(() => evaluate(`0${'+1'.repeat(20_000)}`)).toThrow('more than');
    const long = { s: 'a,'.repeat(400_000) };
    expect(() => evaluate('format("%s%s", @s, @s)', long)).toThrow('longer than');
    expect(() => evaluate('split(@s)', long)).toThrow('more than');
    expect(evaluate('contains(@s, substr(@s, 0, 400000))', long)).toBe(200_001);
    expect(() => evaluate('format(@s)', { s: '%%'.repeat(320_000) })).toThrow('too much work');
    expect(() => evaluate('upper(@s)', { s: '\xc3\x9f'.repeat(2 ** 20) })).toThrow('too much work');
    expect(() => evaluate(`0${'+strlen(@s)'.repeat(100)}`, long)).toThrow('too much work');
  });

  test('contains() counts overlapping occurrences', () => {
    const textOf = (bits: number) => bits.toString(2).slice(1);
    for (let whole = 1000; whole < 1100; whole += 3)
      for (let wanted = 2; wanted < 64; wanted++) {
        const [s, part] = [textOf(whole), textOf(wanted)];
        expect(evaluate('contains(@s, @part)', { s, part })).toBe(
          [...s].filter((_, at) => s.startsWith(part, at)).length,
        );
      }
  });

  test('writes numbers as Redis does', () => {
    const texts = ['0', '0.666666666667', '-1e-07', '1152921504606846976', '1e+30', '-inf', 'nan'];
    expect([-0, 2 / 3, -1e-7, 2 ** 60, 1e30, -1 / 0, 0 / 0].map(numberText)).toEqual(texts);
  });
});

describe('stages', () => {
  const ROWS = 20_000;

  /** Runs one stage. Returns its output rows, and how often it yielded during and after its input. */
  function run(budget: Budget, stage: Stage, valueAt: (i: number) => Value = (i) => (i * 7919) % ROWS) {
    const out: Row[] = [];
    const pipeline = new Pipeline([stage], budget, function* (row) {
      out.push(row);
      yield* [];
    });
    const rows = Array.from({ length: ROWS }, (_, i) => ({ id: String(i), values: new Map([['n', valueAt(i)]]) }));
    return { out, pauses: [pausesOf(budget, pipeline.feed(rows)), pausesOf(budget, pipeline.finish())] };
  }

  const sorting = (max: number, budget: Budget) => new SortStage([{ name: 'n', isDescending: false }], max, budget);

  function reducing(name: string, args: string[], budget: Budget): Stage {
    const reducer = reducerFor(name, args, { budget, property: (word) => word, random32: () => 0 });
    return new GroupStage([], [['result', reducer]], budget);
  }

  test('sort rows and compute a quantile correctly, and yield several times meanwhile', () => {
    const budget = budgetWith();
    const sorted = run(budget, sorting(ROWS, budget));
    expect(sorted.out.map(({ values }) => values.get('n'))).toEqual([...Array(ROWS).keys()]);
    const median = run(budget, reducing('QUANTILE', ['n', '0.5'], budget));
    expect(median.out[0].values.get('result')).toBe(ROWS / 2 - 1);
    expect(Math.min(...sorted.pauses, ...median.pauses)).toBeGreaterThan(5);
  });

  test('fail at the memory limit, unless they retain only a few rows', () => {
    const withLimit = (make: (budget: Budget) => Stage) => () => {
      const budget = budgetWith(100_000);
      return run(budget, make(budget)).out.length;
    };
    expect(withLimit((budget) => sorting(50, budget))()).toBe(50);
    expect(withLimit((budget) => reducing('FIRST_VALUE', ['n', 'BY', 'n', 'DESC'], budget))()).toBe(1);
    expect(withLimit((budget) => sorting(ROWS, budget))).toThrow('more memory');
    expect(withLimit((budget) => new GroupStage(['n'], [], budget))).toThrow('more memory');
    expect(withLimit((budget) => reducing('TOLIST', ['n'], budget))).toThrow('more memory');
    expect(withLimit((budget) => reducing('QUANTILE', ['n', '1'], budget))).toThrow('more memory');
  });

  test('yield after each stage when a single row is expensive', () => {
    const budget = budgetWith();
    const stage = filterStage(parseExpression('strlen(@s)', { use() {}, parameter: () => '' }, budget));
    const pipeline = new Pipeline(Array(10).fill(stage), budget, function* () {});
    const row = { id: '', values: new Map([['s', 'x'.repeat(2 ** 22)]]) };
    expect(pausesOf(budget, pipeline.feed([row]))).toBe(10);
  });

  test('fail at the work limit if the list values of one row expand to too many groups', () => {
    const budget = budgetWith();
    const list = Array<Value>(1000).fill('same');
    expect(() => run(budget, new GroupStage(['n', 'n', 'n', 'n'], [], budget), () => list)).toThrow('too much work');
  });
});
