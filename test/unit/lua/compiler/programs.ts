/** Small programs, with their results or the text of their error. */
export const PROGRAMS: readonly [name: string, source: string, expected: readonly unknown[] | string][] = [
  ['numbers', 'return 7 % 3, -7 % 3, 7 % -3, 2 ^ 10, -2 ^ 2, 1 / 0', [1, 2, -2, 1024, -4, Infinity]],
  ['strings become numbers, and numbers strings', "return '10' + 5, 10 .. 20, '3' * '4'", [15, '1020', 12]],
  [
    'and, or, not',
    'return nil and 1, false or nil, 0 and 2, not nil, nil == false',
    [undefined, undefined, 2, true, false],
  ],
  ['comparisons', "return 1 < 2, 'a' < 'b', 'Z' < 'a', 2 >= 2, 1 ~= '1'", [true, true, true, true, true]],
  [
    'assignments are evaluated first',
    'local i, a = 1, {} i, a[i] = i + 1, 20 return i, a[1], a[2]',
    [2, 20, undefined],
  ],
  ['an exchange', 'local t = {1, 2} t[1], t[2] = t[2], t[1] return t[1], t[2]', [2, 1]],
  [
    'an operand that a call changes',
    'local n = 1 local function f() n = n + 1 return 1 end n = n + f() return n, n == f(), n + (n + f()), n .. f()',
    [3, false, 11, '51'],
  ],
  [
    'a table that a call replaces',
    'local t = {1} local old = t local function f() t = {5} return 1 end t.x = f() return t.x, old.x, t[f()]',
    [1, undefined, 5],
  ],
  [
    'more values than variables',
    'local a, n = 0, 0 local function f() n = n + 1 return n end a = f(), f(), f(), f(), f() return a, n',
    [1, 5],
  ],
  [
    'variables that get values from each other',
    "local a, b, c = 1, 1, 1 local d = 1 b = d or 'x' a = b b = c c = a return a + b + c",
    [3],
  ],
  ['a long concatenation', `local x = 1 return ${'x .. '.repeat(100)}x`, ['1'.repeat(101)]],
  [
    'functions that return the results of each other',
    'local function f(a) local function g() if a then local x = f() end return f() end if a then return (g()) end return 1, 2 end return f(1)',
    [1],
  ],
  ['results in the middle are cut', 'local function f() return 1, 2 end return f(), f()', [1, 1, 2]],
  ['brackets leave one value', 'local function f() return 1, 2 end return (f())', [1]],
  ['no value is none', "local function f() end return select('#', f()), select('#', (f()))", [0, 1]],
  [
    'variable arguments',
    "local function f(...) local a, b = ... return select('#', ...), a, b end return f(nil, 2, nil)",
    [3, undefined, 2],
  ],
  ['the table arg', 'local function f(...) return arg.n, arg[2] end return f(5, 6)', [2, 6]],
  [
    'a loop has a new variable in each turn',
    'local f = {} for i = 1, 3 do f[i] = function() return i end end return f[1](), f[3]()',
    [1, 3],
  ],
  ['a loop keeps its count', 'local n = 0 for i = 1, 3 do i = i * 10 n = n + i end return n', [60]],
  [
    'loops downwards, with fractions, without a turn',
    'local s = "" for i = 3, 1, -1 do s = s .. i end for x = 0, 1, 0.5 do s = s .. x end for i = 2, 1 do s = "" end return s',
    ['32100.51'],
  ],
  [
    'repeat sees the variables of its body',
    'local n = 0 repeat local done = n == 3 n = n + 1 until done return n',
    [4],
  ],
  [
    'pairs and ipairs',
    'local s, n = "", 0 for k, v in pairs({a = 1, 5}) do s = s .. k .. v end for _, v in ipairs({1, 2, nil, 4}) do n = n + v end return s, n',
    ['15a1', 3],
  ],
  [
    'fields may be removed during pairs',
    'local t = {1, 2, 3, a = 1, b = 2} for k in pairs(t) do t[k] = nil end return next(t)',
    [undefined],
  ],
  ['tables in the order of the source', "local t = {'a', x = 1, 'b', [1] = 'c'} return t[1], t[2], t.x", ['a', 'b', 1]],
  ['all results in a table', 'local function f() return 1, 2 end local t = {f(), f()} return #t, t[3]', [3, 2]],
  ['methods', 'local t = {n = 2} function t:add(x) self.n = self.n + x return self end return t:add(3):add(4).n', [9]],
  ['methods of strings', "return ('abc'):upper(), #('x'):rep(3)", ['ABC', 3]],
  [
    'recursion',
    'local function fib(n) if n < 2 then return n end return fib(n - 1) + fib(n - 2) end return fib(15)',
    [610],
  ],
  [
    'metatables',
    "local t = setmetatable({}, {__index = function(_, k) return k .. '!' end, __call = function(_, x) return x * 2 end}) return t.a, t(4)",
    ['a!', 8],
  ],
  [
    'operators of metatables',
    'local m = {} m.__add = function() return 7 end m.__eq = function() return true end m.__lt = function() return true end local a, b = setmetatable({}, m), setmetatable({}, m) return a + 1, 1 + a, a == b, a < b, a <= b',
    [7, 7, true, true, false],
  ],
  [
    'names of JavaScript are plain keys',
    "local t = {} t.constructor = 1 t.__proto__ = 2 return t.constructor, t.__proto__, t.prototype, ('').constructor",
    [1, 2, undefined, undefined],
  ],
  [
    'reserved words of JavaScript are names',
    'local var, new, class = 1, 2, 3 local function delete(this) return this end return var + new + class, delete(4)',
    [6, 4],
  ],
  [
    'coroutines',
    'local c = coroutine.wrap(function(a) local b = coroutine.yield(a + 1) return b * 2 end) return c(1), c(10)',
    [2, 20],
  ],
  [
    'yields in nested calls and loops',
    'local c = coroutine.wrap(function() local function f(i) coroutine.yield(i) end for i = 1, 3 do f(i) end end) return c() + c() + c()',
    [6],
  ],
  ['loaded code', "return loadstring('return 1 + ...')(2)", [3]],
  ['loaded code with a mistake', "return loadstring('x x')", [undefined, "[string \"x x\"]:1: '=' expected near 'x'"]],
  ['an error has its line', 'local x\n\nx = x.y', "chunk:3: attempt to index local 'x' (a nil value)"],
  [
    'an error in a call over several lines',
    'local t = {}\nt.f(\n1,\n2)',
    "chunk:2: attempt to call field 'f' (a nil value)",
  ],
  [
    'lines in a function that is a value',
    'local t = {}\nt.f = function()\n  local x\n  return x.y\nend\nt.f()',
    "chunk:4: attempt to index local 'x' (a nil value)",
  ],
  [
    'an operator after its operands',
    'local x\nlocal y = 1 +\nx',
    "chunk:3: attempt to perform arithmetic on local 'x' (a nil value)",
  ],
  [
    'an error of an upvalue',
    'local x local function f() return x + 1 end return f()',
    "chunk:1: attempt to perform arithmetic on upvalue 'x' (a nil value)",
  ],
  [
    'an error of a field',
    "return 1 + ({})['a|b']",
    "chunk:1: attempt to perform arithmetic on field 'a|b' (a nil value)",
  ],
  [
    'an error of a field that gets a function',
    'local x = nil\nfunction x.f()\n  x = 1 return x.y\nend',
    "chunk:2: attempt to index local 'x' (a nil value)",
  ],
  ['two tables cannot be compared', 'return {} < {}', 'chunk:1: attempt to compare two table values'],
  [
    'a call of itself at the end needs no stack',
    'local function f(n, sum) if n == 0 then return sum end return f(n - 1, sum + n) end return f(1e5, 0)',
    [5000050000],
  ],
  [
    'tail calls between functions, methods and callable tables use no stack',
    `local t, odd = {}
    local callable = setmetatable({}, {__call = function(_, n) return t.even(t, n) end})
    function t:even(n) if n == 0 then return 'even', n end return odd(select(1, n - 1)) end
    function odd(n) if n == 0 then return 'odd', n end return t:next(n - 1) end
    function t:next(n) if n == 500 then return callable(n) end return self:even(n) end
    return t:even(50001), pcall(t.even, t, 50000)`,
    ['odd', true, 'even', 0],
  ],
  [
    'an error after many tail calls has its line',
    "local a\nlocal function b(n) return a(n) end\nfunction a(n) if n == 0 then error('end') end return b(n - 1) end return a(50000)",
    'chunk:3: end',
  ],
  ['endless recursion', 'local function f() return 1 + f() end return f()', 'chunk:1: stack overflow'],
];
