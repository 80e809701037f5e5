/** Large JSON documents. */
import { each, type LargeCase, type LargeGroup, many, onCopy, one, onNew, scattered, words } from './large-case.ts';

const items = (n: number): string => words(n, (i) => `{"id":${i},"on":true,"text":"item"}`).join();
const members = (n: number): string => words(n, (i) => `"k${i}":${i}`).join();
const document = (n: number): string => `{"list":[${items(n)}],"map":{${members(n)}}}`;

/** A case of many commands that each change one place in key `t`. */
function changes(command: string, rest: (i: number) => (string | number)[]): LargeCase {
  const run = (n: number) => each(Math.ceil(n / 100), (i) => [command, 't', ...rest(scattered(i, n >> 1))]);
  return { ...onCopy(command, () => []), run };
}

const CASES: LargeCase[] = [
  onNew('json.set', (n) => ['JSON.SET', 't', '$', document(n)]),
  { ...changes('json.set', (i) => [`$.map.new${i}`, i]), variant: 'new members' },
  onNew('json.mset', (n) => ['JSON.MSET', 't', '$', document(n)]),
  onCopy('json.merge', (n) => ['JSON.MERGE', 't', '$.map', `{${members(n >> 6)}}`]),
  one('json.get', () => ['JSON.GET', 'a']),
  many('json.get', (i) => ['JSON.GET', 'a', `$.list[${i}].id`, `$.map.k${i}`], { variant: 'single values' }),
  one('json.mget', () => ['JSON.MGET', 'a', 'a', '$.list[?@.id<10]']),
  one('json.type', () => ['JSON.TYPE', 'a', '$.map.*']),
  one('json.strlen', () => ['JSON.STRLEN', 'a', '$.list[*].text']),
  many('json.arrlen', () => ['JSON.ARRLEN', 'a', '$.list']),
  many('json.objlen', () => ['JSON.OBJLEN', 'a', '$.map']),
  one('json.objkeys', () => ['JSON.OBJKEYS', 'a', '$.map']),
  one('json.resp', () => ['JSON.RESP', 'a']),
  one('json.arrindex', () => ['JSON.ARRINDEX', 'a', '$.list', '{"id":-1}']),
  one('json.debug|memory', () => ['JSON.DEBUG', 'MEMORY', 'a']),
  onCopy('json.del', () => ['JSON.DEL', 't', '$.list[::2]']),
  changes('json.forget', (i) => [`$.map.k${i}`]),
  onCopy('json.clear', () => ['JSON.CLEAR', 't', '$.*']),
  onCopy('json.toggle', () => ['JSON.TOGGLE', 't', '$.list[*].on']),
  changes('json.numincrby', (i) => [`$.map.k${i}`, 1]),
  changes('json.nummultby', (i) => [`$.list[${i}].id`, 2]),
  onCopy('json.numpowby', () => ['JSON.NUMPOWBY', 't', '$.list[*].id', 2]),
  changes('json.strappend', () => ['$.list[0].text', '"more text"']),
  changes('json.arrappend', (i) => ['$.list', i]),
  changes('json.arrinsert', (i) => ['$.list', i, i]),
  changes('json.arrpop', () => ['$.list', 0]),
  onCopy('json.arrtrim', (n) => ['JSON.ARRTRIM', 't', '$.list', n >> 2, n >> 1]),
];

export const LARGE_JSON: LargeGroup = {
  subject: 'JSON',
  fill: (n) => [['JSON.SET', 'a', '$', document(n)]],
  cases: CASES,
};
