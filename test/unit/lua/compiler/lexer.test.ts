import { describe, expect, test } from 'vitest';
import { expressionTree, messageOf, treeOf } from './tree-text.ts';

const constantOf = (source: string) => JSON.parse(expressionTree(source)) as unknown;

describe('strings', () => {
  test.each([
    [String.raw`"\a\b\f\n\r\t\v\\\"\'\q"`, '\x07\b\f\n\r\t\v\\"\'q'],
    [String.raw`'\65\0066\0\255'`, 'A\x066\0\xff'],
    ['"a\\\nb\\\r\nc\\\rd"', 'a\nb\nc\nd'],
    ["'\xff\0\x80'", '\xff\0\x80'],
    ['[[\na\r\nb\n\rc\rd\n\n]]', 'a\nb\nc\nd\n\n'],
    ['[==[ ]] ]=] [[ \\n ]==]', ' ]] ]=] [[ \\n '],
    ['[[]]', ''],
    ['[=[]]=]', ']'],
  ])('%j is decoded to the expected bytes', (source, value) => {
    expect(constantOf(source)).toBe(value);
  });

  test.each([
    ['x = "abc\ndef"', `test:1: unfinished string near '"abc'`],
    ['x = "a\\\nbc', "test:2: unfinished string near '<eof>'"],
    ['x = "a\\300"', `test:1: escape sequence too large near '"a'`],
    ['\n\nx = [[a\nb', "test:4: unfinished long string near '<eof>'"],
    ['--[==[ ]]\n', "test:2: unfinished long comment near '<eof>'"],
    ['x = [=a', "test:1: invalid long string delimiter near '[='"],
    ['x = = "a\0b"', "test:1: unexpected symbol near '='"],
    ['x "a\0b"  "c"', 'accepted'],
    ['x = 1 "a\\nb\0c"', `test:1: unexpected symbol near '"a\nb'`],
    ['x = 1 [==[\na]==]', "test:2: unexpected symbol near '[==[a]==]'"],
  ])('%j gives the expected syntax error, or none', (source, message) => {
    expect(messageOf(source)).toBe(message);
  });
});

describe('numbers', () => {
  test.each([
    ['0', 0],
    ['18446744073709551615', 2 ** 64],
    ['3.', 3],
    ['.5', 0.5],
    ['3e2', 300],
    ['3.5E-1', 0.35],
    ['0x1F', 31],
    ['0X1p4', 16],
    ['08', 8],
    ['3\0+5', 3],
  ])('%j has the expected value', (source, value) => {
    expect(constantOf(source)).toBe(value);
  });

  test.each(['1..2', '3x', '1e', '0x', '0b1', '0xg', '1_000', '1e5e5', '0x.8'])('%s is malformed', (source) => {
    expect(messageOf(`x = ${source}`)).toMatch(/^test:1: malformed number near '/);
  });

  test('a sign after e is part of the exponent in a decimal number, and an operator after a hex number', () => {
    expect(expressionTree('1e+1')).toBe('10');
    expect(expressionTree('0x1e+1')).toBe('(+ 30 1)');
  });
});

describe('other tokens', () => {
  test('line comments and long comments are skipped', () => {
    expect(treeOf('--a\nx = 1 --[[ b\n]] y = 2 --[==[ ]] ]==] z = --[=\n 3 --')).toBe(
      '{set x = 1} {set y = 2} {set z = 3}',
    );
  });

  test.each([
    ['x = 1 @', "test:1: unexpected symbol near '@'"],
    ['\x1bLua', "test:1: unexpected symbol near 'char(27)'"],
    ['# comment', "test:1: unexpected symbol near '#'"],
    ['x = \xe9', "test:1: unexpected symbol near '\xe9'"],
    // Lua uses the token value 0 for "no token", so the message for a NUL byte has no "near" part.
    ['x = \0', 'test:1: unexpected symbol'],
    ['\r\n\n\r\n\r =', "test:4: unexpected symbol near '='"],
  ])('%j is reported as an unexpected symbol', (source, message) => {
    expect(messageOf(source)).toBe(message);
  });
});
