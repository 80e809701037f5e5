/** Tests the limits of Lua's parser and their error messages. The numbers are those of Redis. */
import { expect, test } from 'vitest';
import { messageOf } from './tree-text.ts';

const many = (count: number, of: (index: number) => string, between = ' ') =>
  Array.from({ length: count }, (_, i) => of(i)).join(between);
const locals = (count: number) => many(count, (i) => `local a${i}`);
const sum = (count: number) => many(count, (i) => `a${i}`, '+');

const TOO_COMPLEX = 'function or expression too complex near';

test.each([
  ['200 variables', locals(200), 'accepted'],
  ['201 variables', locals(201), 'main function has more than 200 local variables'],
  ['variables of blocks that have ended', many(300, (i) => `do local a${i} end`), 'accepted'],
  ['a loop needs 3 more', `${locals(197)} for i = 1, 2 do end`, 'main function has more than 200 local variables'],
  [
    '201 parameters',
    `x = 1 function f(${many(201, (i) => `a${i}`, ',')}) end`,
    'function at line 1 has more than 200 local variables',
  ],
  ['60 upvalues', `${locals(61)} function f() return ${sum(60)} end`, 'accepted'],
  ['61 upvalues', `${locals(61)} function f() return ${sum(61)} end`, 'function at line 1 has more than 60 upvalues'],
  ['198 brackets', `x = ${'('.repeat(198)}1${')'.repeat(198)}`, 'accepted'],
  ['a million brackets', `x = ${'('.repeat(1e6)}`, 'chunk has too many syntax levels'],
  ['a million braces', `x = ${'{'.repeat(1e6)}`, 'chunk has too many syntax levels'],
  ['a million times not', `x = ${'not '.repeat(1e6)}`, 'chunk has too many syntax levels'],
  ['a million minus signs', `x = ${'- '.repeat(1e6)}`, 'chunk has too many syntax levels'],
  ['a million blocks', 'do '.repeat(1e6), 'chunk has too many syntax levels'],
  ['a long concatenation', `x = a${'..a'.repeat(1e5)}`, 'chunk has too many syntax levels'],
  ['200 targets', `${many(200, () => 'a', ',')} = 1`, 'accepted'],
  ['201 targets', `${many(201, () => 'a', ',')} = 1`, 'main function has more than 199 variables in assignment'],
  ['248 arguments', `f(${many(248, () => '1', ',')})`, 'accepted'],
  ['249 arguments', `f(${many(249, () => '1', ',')})`, `${TOO_COMPLEX} '<eof>'`],
  ['250 results', `return ${many(250, () => '1', ',')}`, `${TOO_COMPLEX} '<eof>'`],
  ['arguments beside variables', `${locals(199)} f(${many(60, () => '1', ',')})`, `${TOO_COMPLEX} '1'`],
  ['100,000 items of a table', `x = {${'1,'.repeat(1e5)}}`, 'accepted'],
  ['100,000 branches', `if a then ${'elseif a then '.repeat(1e5)} end`, 'accepted'],
])('the compiler enforces the limits of Lua 5.1: %s', (_, source, message) => {
  expect(messageOf(source)).toBe(message === 'accepted' ? message : `test:1: ${message}`);
});

test('a function may declare at most 32,767 local variables in total', () => {
  expect(messageOf(many(32_767, () => 'do local a end'))).toBe('accepted');
  expect(messageOf(many(32_768, () => 'do local a end'))).toBe('too many local variables');
});
