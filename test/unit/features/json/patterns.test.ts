/** The regular expressions of JSONPath filters. */
import { RE2JS } from 're2js';
import { expect, test } from 'vitest';
import { Budget, NO_SHARD_LIMITS, TOO_MUCH_WORK } from '../../../../src/engine/api/budget.ts';
import { PatternMatcher } from '../../../../src/features/json/path/pattern-matcher.ts';
import { SeededChoice } from '../../../e2e/differential/seeded-choice.ts';
import { JsonServer } from './json-server.ts';

const server = new JsonServer();

function filter(values: string[], pattern: string): unknown {
  server.call('JSON.SET', 'k', '$', JSON.stringify(values));
  return server.call('JSON.GET', 'k', `$[?@=~${JSON.stringify(pattern)}]`);
}

const pairs = (parts: string[]): string[] => parts.flatMap((first) => parts.map((second) => first + second));

test('the matcher agrees with re2js', () => {
  const atoms = String.raw`a é 😀 . (?s:.) (?i:É) (?i:k) [^a] \pL \w+ a*? (a|€|) (a*)* _{2,3} [^\s\S] ^ $ (?m:^) (?m:$) \b \B |`;
  const subjects = pairs(['', 'a', 'aa', 'K', 'é', '€', '😀', '\n', '_', '9 ', '\0']);
  const budget = new Budget('record', NO_SHARD_LIMITS);
  for (const pattern of pairs(atoms.split(' ')).flatMap((pair) => [pair, `^${pair}$`])) {
    const compiled = RE2JS.compile(pattern);
    const matcher = new PatternMatcher(compiled);
    const found = subjects.filter((subject) => matcher.test(Buffer.from(subject), budget));
    expect(found, pattern).toEqual(subjects.filter((subject) => compiled.matcher(Buffer.from(subject)).find()));
    const matchesWithin = (subject: string): boolean =>
      matcher.test(Buffer.from(`a${subject}a`), budget, 1, 1 + Buffer.byteLength(subject));
    expect(subjects.filter(matchesWithin), `${pattern} in a range`).toEqual(found);
  }
});

test.each([
  ['many states', 'a[ab]{12}c', 'ab'],
  ['many threads', 'a[ab]{80}c', 'ab'],
  ['many characters', '[一-丐].{7}c', String.fromCharCode(...Array.from({ length: 40 }, (_, i) => 0x4e00 + i))],
])('the matcher agrees with re2js when %s overflow its DFA', (_, pattern, alphabet) => {
  const choice = new SeededChoice(1);
  const compiled = RE2JS.compile(pattern);
  const matcher = new PatternMatcher(compiled);
  const budget = new Budget('record', NO_SHARD_LIMITS);
  const text = (): string => Array.from({ length: 120 }, () => choice.one([...alphabet])).join('');
  const subjects = Array.from({ length: 600 }, () => `${text()}c`);
  const found = subjects.filter((subject) => matcher.test(Buffer.from(subject), budget));
  expect(found).toEqual(subjects.filter((subject) => compiled.matcher(subject).find()));
  expect(found.length).toBeGreaterThan(0);
  expect(found.length).toBeLessThan(subjects.length);
});

const LOCAL = "[a-zA-Z0-9!#$%&'*+/=?^_`{|}~-]";
const LABEL = '[a-zA-Z0-9](?:[a-zA-Z0-9-]{0,61}[a-zA-Z0-9])?';

test.each([
  String.raw`^[\w.%+-]{1,64}@[\w.-]{1,255}\.[a-z]{2,63}$`,
  String.raw`(?i)[\w.%+-]{1,64}@[\w.-]{1,255}\.[a-z]{2,63}`,
  String.raw`^(?:${LOCAL}+(?:\.${LOCAL}+)*|"[^"]{1,62}")@(?:${LABEL}(?:\.${LABEL})+|\[\d{1,3}(?:\.\d{1,3}){3}\])$`,
])('%s finds the e-mail addresses in 300 KB', (pattern) => {
  const values = Array.from({ length: 10_000 }, (_, i) => `first.last${i}${i % 3 ? '@' : ' '}mail.example.com`);
  expect(filter(values, pattern)).toBe(JSON.stringify(values.filter((value) => value.includes('@'))));
  expect(filter([values.join(' ').replaceAll('@', ' ')], pattern)).toBe('[]');
});

test('a pathological regex fails at the work limit, on one string or many, and still matches afterwards', () => {
  const pattern = '(x?){1000}y';
  expect(filter(['x'.repeat(30_000)], pattern)).toBe(`-${TOO_MUCH_WORK}`);
  expect(filter(new Array(10_000).fill('x'), pattern)).toBe(`-${TOO_MUCH_WORK}`);
  expect(filter(['xy', 'x'], pattern)).toBe('["xy"]');
});

test.each(['{1000}', '{1,1000}', '{1000,}', '(?i){1000}', '\\Q\\E{1000}'])(
  'a long group repeated with %s is rejected as too large',
  (repeat) => {
    expect(filter(['a'], `(${'a'.repeat(900)})${repeat}`)).toBe('-ERR the regular expression is too large');
  },
);
