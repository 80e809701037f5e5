/** The variables of a function library are one set for all workers (rule "one set of variables"). */
import * as fc from 'fast-check';
import { expect, onTestFinished, test, vi } from 'vitest';
import { ObjectGraph } from '../../../../src/engine/scripting/variable-encoding.ts';
import { COUNTER } from '../../../../src/engine/stats/server-counters.ts';
import { WorkerRig } from '../dispatch/worker-rig.ts';

/** Starts three workers with a library whose function `f` has this body. */
function start(variables: string, body: string, shards = 2) {
  const rig = new WorkerRig({ workers: 3, shards });
  const clients = rig.workers.map((worker) => worker.connect());
  const send = (worker: number, ...words: (string | number | Buffer)[]) =>
    rig.workers[worker].send(clients[worker], ...words);
  const code = `#!lua name=l\n${variables}\nredis.register_function('f', function(keys, args) ${body} end)`;
  expect(send(0, 'FUNCTION', 'LOAD', code)).toBe('$1\r\nl\r\n');
  return { rig, clients, send, code };
}

const COUNTER_BODY = 'n = n + 1 return n';

const VARIABLES = `
local count, list, map, slots, last = 0, {}, {a = {1}}, {}
local function counter(n) return function(by) n = n + by return n end, function() return n end end
local add, get = counter(10)
local function even(n) if n == 0 then return true end return not even(n - 1) end
map.self = map`;
/** Statements that use the number `n`, and may set the result `r`. */
const STEPS = [
  'count = count + n',
  'list[#list + 1] = n',
  "table.insert(list, 1, 'x' .. n)",
  'r = table.remove(list, 1)',
  'r = table.remove(list)',
  'for i = 1, 40 do list[#list + 1] = i * n end',
  'for i = 1, 60 do map.hot = i + n end',
  'table.sort(list, function(a, b) return tostring(a) < tostring(b) end)',
  "map['k' .. n] = {n, list}",
  "map['k' .. n] = nil",
  'map.a[n * 7] = n / 3',
  'map[list] = n r = map.self[list]',
  'list = {n}',
  'last = map.a map.a = {}',
  'if last then last[1] = n end',
  'r = add(n) + get()',
  'add, get = counter(n)',
  'for i = 1, 2 do slots[i] = function() i = i + n return i end end',
  'for _, v in ipairs({n}) do slots[2] = function() v = v * 2 count = count + 1 return v end end',
  "slots[1] = ('a b c d'):gmatch('%a')",
  "slots[2] = loadstring('local n = ... return function() n = n + 1 return n end')(n)",
  'local function own(k) return k > 0 and own(k - 1) or even(n) end slots[1] = function() return own(2) end',
  'slots[2] = math.abs(n) > 2 and redis.replicate_commands or ipairs({}) and collectgarbage',
  'if slots[n % 2 + 1] then r = slots[n % 2 + 1]() end',
  'slots.json = slots.json or cjson.new() slots.json.encode_number_precision(n + 1)',
  'if slots.json then r = slots.json.encode(1 / 3) end',
  "slots.null = cjson.null slots.empty = cjson.decode('[]') r = slots.null == cjson.null",
  'setmetatable(map.a, n > 1 and {__index = function(_, k) return k + count end} or nil)',
  'r = map.a[1000]',
  "pcall(function() count = count + 1 error('x') end)",
  "map.long = ('y'):rep(30000) .. n",
];
const STEP = `
local function step(which, n)
  local r
  ${STEPS.map((code, i) => `if which == ${i} then ${code} end`).join('\n')}
  local shown = {tostring(r), count, get(), table.concat(list, ','), last and last[1] or '', #(map.long or '')}
  for _, t in ipairs({map, map.a}) do
    for k, v in pairs(t) do shown[#shown + 1] = (type(k) == 'table' and 't' or k) .. (type(v) == 'number' and v or '') end
  end
  return table.concat(shown, ' ')
end`;

test('calls on any workers give the results of one script that makes the same calls', async () => {
  const { send, code } = start(VARIABLES + STEP, 'return step(tonumber(args[1]), tonumber(args[2]))');
  const model = `${VARIABLES}${STEP} local all = {}
    for i = 1, #ARGV, 2 do all[#all + 1] = step(tonumber(ARGV[i]), tonumber(ARGV[i + 1])) end return all`;
  const call = fc.tuple(fc.nat(2), fc.nat(STEPS.length - 1), fc.nat(4));
  await fc.assert(
    fc.property(fc.array(call, { maxLength: 80, size: 'max' }), (calls) => {
      send(1, 'FUNCTION', 'LOAD', 'REPLACE', code);
      const replies = calls.map(([worker, which, n]) => send(worker, 'FCALL', 'f', 0, which, n));
      const expected = send(0, 'EVAL', model, 0, ...calls.flatMap(([, which, n]) => [which, n]));
      expect(`*${calls.length}\r\n${replies.join('')}`).toBe(expected);
    }),
    { numRuns: 40 },
  );
});

test('a worker catches up after many snapshots and compactions of the log, whose size stays bounded', () => {
  const { rig, send } = start('local n, text = 0', `text = args[1] .. n ${COUNTER_BODY}`);
  expect(send(2, 'FCALL', 'f', 0, '')).toBe(':1\r\n');
  // These calls write five times the capacity of the rig's log.
  for (let i = 2; i <= 500; i++) expect(send(i % 2, 'FCALL', 'f', 0, 'x'.repeat(10_000))).toBe(`:${i}\r\n`);
  expect(send(2, 'FCALL', 'f', 0, '')).toBe(':501\r\n');
  expect(rig.workers[0].executor.ctx.counters[COUNTER.scriptsTakenBack]).toBe(0);
});

test('a function that is restarted for more latches changes its variables once', () => {
  const { rig, clients, send } = start(
    'local n = 0',
    `redis.call('INCR', keys[1]) n = n + 1 return {n, redis.call('INCR', args[1])}`,
  );
  rig.outside.latches[1].tryAcquire();
  expect(send(0, 'FCALL', 'f', 1, rig.keyOf(0), rig.keyOf(1))).toBe(null);
  rig.outside.latches[1].release();
  rig.poll();
  expect(clients[0].replies.at(-1)).toBe('*2\r\n:1\r\n:1\r\n');
  expect(send(1, 'FCALL', 'f', 1, rig.keyOf(0), rig.keyOf(1))).toBe('*2\r\n:2\r\n:2\r\n');
  expect(send(2, 'GET', rig.keyOf(0))).toBe('$1\r\n2\r\n');
});

test('a function without keys is restarted if the variables change before it gets a latch', () => {
  const { rig, send } = start('local n = 0', `local seen = n if args[1] then os.clock() end n = seen + 1 return n`);
  const { uptimeMs } = rig;
  let nested = 0;
  rig.uptimeMs = () => {
    const isInFunction = new Error().stack!.includes('user_function');
    if (isInFunction && nested++ === 0) expect(send(1, 'FCALL', 'f', 0)).toBe(':1\r\n');
    return uptimeMs();
  };
  expect(send(0, 'FCALL', 'f', 0, 'pause')).toBe(':2\r\n');
});

test('a function that changes no variable needs only the latches of its keys', () => {
  const variables = "local names, ready = {a = 'x', b = {1, 2}} local function pick(t, k) return t[k] end";
  const body = `ready = true names.a = 'x' local own, n = {}, 0
    for _, v in ipairs(names.b) do own[v] = function() n = n + v end own[v]() end
    return redis.call('APPEND', keys[1], pick(names, 'a') .. n)`;
  const { rig, send } = start(variables, body);
  expect(send(0, 'FCALL', 'f', 1, rig.keyOf(0))).toBe(':2\r\n');
  rig.outside.latches[1].tryAcquire();
  for (const worker of [0, 1, 2]) expect(send(worker, 'FCALL', 'f', 1, rig.keyOf(0))).toBe(`:${4 + 2 * worker}\r\n`);
});

test('variables last through MULTI, errors and a failed FUNCTION RESTORE, and start anew with each load', () => {
  const { send, code } = start('local n = 0', `n = n + 1 if args[1] then error('x') end return n`);
  expect(send(0, 'FCALL', 'f', 0, 'fail')).toMatch(/^-ERR user_function:3: x/);
  send(1, 'MULTI');
  send(1, 'FCALL', 'f', 0);
  send(1, 'FCALL', 'f', 0);
  expect(send(1, 'EXEC')).toBe('*2\r\n:2\r\n:3\r\n');
  const dump = send(0, 'FUNCTION', 'DUMP')!;
  expect(send(0, 'FUNCTION', 'RESTORE', dump.slice(dump.indexOf('\n') + 1, -2))).toMatch(/already exists/);
  expect(send(2, 'FCALL', 'f', 0, 'fail')).toMatch(/^-ERR user_function:3: x/);
  expect(send(0, 'FCALL', 'f', 0)).toBe(':5\r\n');
  send(1, 'FUNCTION', 'LOAD', 'REPLACE', code);
  expect([0, 2, 1].map((worker) => send(worker, 'FCALL', 'f', 0))).toEqual([':1\r\n', ':2\r\n', ':3\r\n']);
});

test('a call whose variables do not fit fails, and leaves them as they were', () => {
  const { send } = start('local n, text = 0', `text = ('x'):rep(args[1]) ${COUNTER_BODY}`);
  expect(send(0, 'FCALL', 'f', 0, 1)).toBe(':1\r\n');
  expect(send(0, 'FCALL', 'f', 0, 2 ** 21)).toMatch(/^-ERR not enough memory for the library's variables/);
  expect([0, 1].map((worker) => send(worker, 'FCALL', 'f', 0, 1))).toEqual([':2\r\n', ':3\r\n']);
});

test.each([
  ['a long string', 200_000, 40],
  ['many changes', 1, 5000],
])('a call passes on little of a table with %s', (_, length, changes) => {
  const body = `for i = 1, ${changes} do state.n = state.n + 1 end return state.n`;
  const { send } = start(`local state = {n = 0, text = ('x'):rep(${length})}`, body);
  send(0, 'FCALL', 'f', 0);
  const apply = vi.spyOn(ObjectGraph.prototype, 'apply');
  onTestFinished(() => apply.mockRestore());
  send(1, 'FCALL', 'f', 0);
  apply.mockClear();
  expect(send(0, 'FCALL', 'f', 0)).toBe(`:${3 * changes}\r\n`);
  expect(apply.mock.calls.map(([payload]) => payload.length < 2000)).toEqual([true]);
});

test('a suspended coroutine shares the variables, and only its own worker can resume it', () => {
  const body = `n = n + 1 if args[1] then return n end
    co = co or coroutine.wrap(function() while true do coroutine.yield(n) end end) return co()`;
  const { send } = start('local n, co = 0', body);
  expect(send(0, 'FCALL', 'f', 0)).toBe(':1\r\n');
  expect(send(1, 'FCALL', 'f', 0, 'skip')).toBe(':2\r\n');
  expect(send(1, 'FCALL', 'f', 0)).toMatch(/cannot resume a coroutine .* on another worker thread/);
  expect(send(0, 'FCALL', 'f', 0)).toBe(':4\r\n');
});

test('the settings of cjson apply to later scripts, or later functions, on all workers until a flush', () => {
  const encode = 'if ARGV[1] then cjson.encode_number_precision(ARGV[1]) end return cjson.encode(1.23456)';
  const { send, code } = start('', encode.replaceAll('ARGV', 'args'));
  const both = (worker: number) =>
    [send(worker, 'EVAL', encode, 0), send(worker, 'FCALL', 'f', 0)].map((reply) => reply!.split('\r\n')[1]);
  send(0, 'EVAL', encode, 0, 3);
  expect(both(1)).toEqual(['1.23', '1.23456']);
  send(1, 'FCALL', 'f', 0, 2);
  expect(both(2)).toEqual(['1.23', '1.2']);
  send(2, 'SCRIPT', 'FLUSH');
  expect(both(0)).toEqual(['1.23456', '1.2']);
  send(2, 'FUNCTION', 'FLUSH');
  send(2, 'FUNCTION', 'LOAD', code);
  expect(both(1)).toEqual(['1.23456', '1.23456']);
});
