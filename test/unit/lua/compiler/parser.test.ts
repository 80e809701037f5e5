import { describe, expect, test } from 'vitest';
import { parse } from '../../../../src/lua/compiler/parser.ts';
import { expressionTree, messageOf, treeOf } from './tree-text.ts';

describe('expressions', () => {
  test.each([
    ['-x^2', '(- (^ x 2))'],
    ['2^-3^2', '(^ 2 (- (^ 3 2)))'],
    ['not a == b', '(== (not a) b)'],
    ['a..b..c', '(.. a (.. b c))'],
    ['a-b-c', '(- (- a b) c)'],
    ['a or b and c < d .. e + f * #g', '(or a (and b (< c (.. d (+ e (* f (# g)))))))'],
    ['(a+b)*c', '(* (+ a b) c)'],
    ['(f()), (...), (a)', '(1 (f)) (1 ...) a'],
    ['a.b["c"][1]:d(2){3}"4"', '(((a["b"]["c"][1]:d 2) <3>) "4")'],
    ['{1, a = 2, [b] = 3; f(), }', '<1 "a"=2 b=3 (f)>'],
    ['{a, a == b, f"="}', '<a (== a b) (f "=")>'],
    ['function(a, ...) return ... end', '(function a1 ... {return ...})'],
  ])('%s parses to the expected tree', (source, tree) => {
    expect(expressionTree(source)).toBe(tree);
  });
});

describe('statements', () => {
  test.each([
    ['a, b.c = 1', '{set a b["c"] = 1}'],
    ['function a.b:c(d) end', '{set a["b"]["c"] = (function self1 d2 )}'],
    ['while a do break end', '{while a {break}}'],
    ['if a then b() elseif c then else d() end', '{if a {(b)} elseif c  else {(d)}}'],
    ['for i = 1, 2, 3 do end for k, v in a, b do end', '{for i1 = 1 2 3 } {for k2 v3 in a b }'],
    ['return;', '{return}'],
  ])('%s parses to the expected tree', (source, tree) => {
    expect(treeOf(source)).toBe(tree);
  });

  test.each([
    ['x = = 1', "test:1: unexpected symbol near '='"],
    ['x y', "test:1: '=' expected near 'y'"],
    ['(a) = 1', "test:1: syntax error near '='"],
    ['a, f() = 1', "test:1: syntax error near '='"],
    ['f\n(1)', "test:2: ambiguous syntax (function call x new statement) near '('"],
    ['if x then\nf(', "test:2: unexpected symbol near '<eof>'"],
    ['\nif x then\n', "test:3: 'end' expected (to close 'if' at line 2) near '<eof>'"],
    ['f(1', "test:1: ')' expected near '<eof>'"],
    ['for a b', "test:1: '=' or 'in' expected near 'b'"],
    ['break', "test:1: no loop to break near '<eof>'"],
    ['while a do f = function() break end end', "test:1: no loop to break near 'end'"],
    ['function f() return ... end', "test:1: cannot use '...' outside a vararg function near '...'"],
    ['function f(a,) end', "test:1: <name> or '...' expected near ')'"],
    ['return 1 x = 2', "test:1: '<eof>' expected near 'x'"],
    ['a:b = 1', "test:1: function arguments expected near '='"],
  ])('%j gives the expected syntax error', (source, message) => {
    expect(messageOf(source)).toBe(message);
  });
});

describe('names', () => {
  test.each([
    ['local a = a; a = a', '{local a1 = a} {set a1 = a1}'],
    ['local function a() return a end', '{local a1 (function  {return a1})}'],
    ['local a do local a = a end return a', '{local a1 =} {do {local a2 = a1}} {return a1}'],
    ['repeat local a until a return a', '{repeat {local a1 =} until a1} {return a}'],
    ['for i = i, 1 do f(i) end return i', '{for i1 = i 1 {(f i1)}} {return i}'],
    ['function f(a, a) return a end', '{set f = (function a1 a2 {return a2})}'],
    // `arg` is the vararg table of Lua 5.0, which ... replaces.
    ['function f(...) return arg end', '{set f = (function  arg1=... {return arg1})}'],
    ['function f(...) return arg, ... end', '{set f = (function  ... {local arg1 =} {return arg1 ...})}'],
    ['function f(...) end', '{set f = (function  ... )}'],
  ])('%s resolves each name to the right variable', (source, tree) => {
    expect(treeOf(source)).toBe(tree);
  });

  test('variables record whether they are assigned or captured', () => {
    const [first] = parse('local a, b, c; a = 1; function f() b = c end', 'test').main.body;
    expect(first).toMatchObject({
      variables: [
        { name: 'a', isAssigned: true, isCaptured: false },
        { name: 'b', isAssigned: true, isCaptured: true },
        { name: 'c', isAssigned: false, isCaptured: true },
      ],
    });
  });

  test('the parser lists the global variables that a chunk uses', () => {
    expect([...parse('local a = b; c = a.d; function e() f() end', 'test').globals]).toEqual(['b', 'c', 'e', 'f']);
  });
});

/** Line numbers must match those that Redis reports in run-time errors. */
describe('line numbers', () => {
  const returned = (source: string) => {
    const last = parse(source, 'test').main.body.at(-1)!;
    return last.type === 'return' ? last.values[0]! : undefined;
  };

  test.each([
    ['return a\n+\nb\n', { line: 3, left: { line: 2 }, right: { line: 3 } }],
    ['return a\n.b\n.c\n', { line: 3, object: { line: 2, object: { line: 1 } } }],
    ['return f(\na,\nb\n)', { line: 1, callee: { line: 1 }, args: [{ line: 2 }, { line: 4 }] }],
    ['return f\n[[\n]]', { line: 3, callee: { line: 1 } }],
    ['return {\na\n,b\n}', { items: [{ value: { line: 3 } }, { value: { line: 4 } }] }],
    ['return {[\na]\n=b\n}', { items: [{ line: 3, key: { line: 2 }, value: { line: 3 } }] }],
    ['return (a\n)\n.b', { line: 3, object: { line: 2 } }],
  ] as [string, object][])('%j has the expected line number in each node', (source, lines) => {
    expect(returned(source)).toMatchObject(lines);
  });

  test('are recorded in the nodes of loops and assignments', () => {
    expect(parse('for i = 1,\n2\ndo end', 'test').main.body[0]).toMatchObject({ line: 3 });
    expect(parse('for a in\nb\ndo end', 'test').main.body[0]).toMatchObject({ line: 2 });
    expect(parse('a.b\n=\n1', 'test').main.body[0]).toMatchObject({
      line: 1,
      targets: [{ line: 3, object: { line: 1 } }],
    });
    expect(parse('\nfunction a\n.b()\nend', 'test').main.body[0]).toMatchObject({ targets: [{ line: 2 }] });
  });
});

describe('long chains', () => {
  const COUNT = 100_000;

  test.each([
    ['a', '+a', 'left'],
    ['a', '.a', 'object'],
    ['a', '()', 'callee'],
  ] as const)('%s followed by 100,000 times %s parses without a stack overflow', (first, part, side) => {
    const statement = parse(`return ${first}${part.repeat(COUNT)}`, 'test').main.body[0]!;
    type Chain = { [side in string]?: Chain };
    let inner = (statement as unknown as { values: Chain[] }).values[0]?.[side];
    let depth = 0;
    for (; inner !== undefined; inner = inner[side]) depth++;
    expect(depth).toBe(COUNT);
  });
});
