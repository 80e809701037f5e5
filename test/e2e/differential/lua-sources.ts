/** Generates almost valid Lua sources: real scripts with small mutations, and random tokens. */
import { readdirSync, readFileSync } from 'node:fs';
import { createRequire } from 'node:module';
import { dirname, join } from 'node:path';
import * as fc from 'fast-check';

const WORDS = `and break do else elseif end false for function if in local nil not or repeat return then true until while`;
const SIGNS = '+ - * / % ^ # == ~= <= >= < > = ( ) { } [ ] ; : , . .. ...';
const VALUES = `a b c self arg x 0 1 .5 3e2 0x1F 1e 0x 1..2 3x "" 'a' "\\n" "\\065\\300" "\\ [[a]] [=[b]=] [==[ [[ ]] --[[ c ]] --[==[ --x @ ! ~ \\ ' "`;
const FRAGMENTS = [
  ...WORDS.split(' '),
  ...SIGNS.split(' '),
  ...VALUES.split(' '),
  ...['\0', '\x1b', '\x7f', '\x80', '\xff', '"a\\\nb"', '"a\\\r\nb"', '[[\r\na\n\rb]]', "'\0'", '.\0', '1\0'],
  ...[
    'function f(',
    'function f(...)',
    'local function',
    'for i = 1,',
    'for k, v in',
    'f(',
    'a.b = ',
    'a:b',
    'x = ',
    'then end',
  ],
];
const SPACES = [' ', ' ', ' ', ' ', '', '\n', '\r\n', '\n\r', '\t', ';', ', '];
const TOKEN = /--[^\n]*|"(?:\\.|[^"\\])*"|'(?:\\.|[^'\\])*'|\w+|\s+|[=~<>]=|\.+|[\s\S]/g;

const commands = join(dirname(createRequire(import.meta.url).resolve('bullmq')), 'commands');
/** Scripts of BullMQ, and the parts that they include, as tokens. */
const SCRIPTS = readdirSync(commands, { recursive: true, encoding: 'utf8' })
  .filter((name) => name.endsWith('.lua'))
  .sort()
  .map((name) => readFileSync(join(commands, name), 'latin1').match(TOKEN)!);

const fragment = fc.constantFrom(...FRAGMENTS);
const space = fc.constantFrom(...SPACES);

const randomTokens = fc
  .array(fc.tuple(fragment, space), { minLength: 1, maxLength: 30 })
  .map((parts) => parts.flat().join(''));

type Fault = (tokens: string[], at: number, inserted: string) => void;
const FAULTS: readonly Fault[] = [
  (tokens, at) => tokens.splice(at, 1),
  (tokens, at) => tokens.splice(at, 0, tokens[at]!),
  (tokens, at) => tokens.splice(at, 2, tokens[at + 1] ?? '', tokens[at]!),
  (tokens, at, inserted) => tokens.splice(at, 0, inserted),
  (tokens, at, inserted) => tokens.splice(at, 1, inserted),
  (tokens, at) => tokens.splice(at, 1, tokens[at]!.slice(1)),
  (tokens, at) => tokens.splice(at, 1, tokens[at]!.slice(0, -1)),
  (tokens, at) => tokens.splice(at),
];

const faultyScript = fc
  .tuple(
    fc.constantFrom(...SCRIPTS),
    fc.array(fc.tuple(fc.constantFrom(...FAULTS), fc.nat(), fragment), { minLength: 1, maxLength: 3 }),
  )
  .map(([script, faults]) => {
    const tokens = [...script];
    for (const [fault, at, inserted] of faults) if (tokens.length > 0) fault(tokens, at % tokens.length, inserted);
    return tokens.join('');
  });

/** Each of these expressions wraps another one. A space separates the prefix from the suffix. */
const NESTS = [
  ...[
    '( )',
    'f( )',
    'f(1,a,l0, )',
    '{ }',
    '{1,a,l0, }',
    'a.. ',
    'a+ ',
    'l0+ ',
    '1+ ',
    'a.b+ ',
    'f()+ ',
    '-',
    'not_( )',
    'a:m( )',
    'a[ ]',
    'a.b[ ]',
  ],
  ...[
    'a_or_ ',
    'l0_and_ ',
    '{[a]= }',
    '{[ ]=1}',
    '{1,a= }',
    'a==_ ',
    '#( )',
    'l1[ ]',
    'l1[l0]..',
    '(function(...)_return_ _end)()',
    'f{ }',
    '{...,f(), }',
  ],
].map((nest) => nest.split(' ').map((part) => part.replaceAll('_', ' ')));

/** Generates sources with many variables and deep nesting, near the limits for registers and nesting levels. */
const crowdedSource = fc
  .tuple(
    fc.nat(200),
    fc.array(fc.tuple(fc.constantFrom(...NESTS), fc.nat(20)), { minLength: 20, maxLength: 200, size: 'max' }),
    fc.constantFrom('return ', 'x = ', 'x.y, l1 = ', 'f', 'local l2, l3 = ', 'if ', 'for i = 1, '),
    fc.nat(200),
  )
  .map(([locals, nests, statement, items]) => {
    const declared = Array.from({ length: locals }, (_, i) => `local l${i}\n`).join('');
    const before = nests.map(([[open], times]) => (times === 0 ? `f(${'1,'.repeat(items)}` : open)).join('');
    const behind = nests
      .map(([[, close], times]) => (times === 0 ? ')' : (close ?? '')))
      .reverse()
      .join('');
    return `${declared}${statement}(${before}a${behind})`;
  });

/** No source starts with #!, because such a line would select the engine. */
export const luaSource = fc
  .oneof(
    { weight: 4, arbitrary: faultyScript },
    { weight: 4, arbitrary: randomTokens },
    { weight: 1, arbitrary: crowdedSource },
  )
  .filter((source) => !source.startsWith('#!'));
