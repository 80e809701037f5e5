import { expect, test } from 'vitest';
import { CompiledEngine } from '../../../../src/engine/scripting/compiled-engine.ts';
import { OUTCOME } from '../../../../src/engine/scripting/engine.ts';
import { heapBytes } from '../../../../src/lua/runtime/limits.ts';
import { Args } from '../../../../src/resp/args.ts';
import { ReplyWriter } from '../../../../src/resp/reply-writer.ts';

const PLACES = 400;

test('a stopped script reports the stop, at whichever instruction it happens', () => {
  let nowMs = 0;
  const engine = new CompiledEngine({
    heapBytes,
    host: {
      call: () => true,
      runsOn: () => false,
      log() {},
      selectSinks() {},
      makeFinal: () => true,
      allows: () => true,
      find: () => null,
    },
    version: '7.2.0',
    uptimeMs: () => ++nowMs,
  });
  const outcomes = new Map<number, number>();
  for (let n = 0; n < PLACES; n++) {
    // Each script has a longer prefix, so the stop hits the loop a few instructions away from the previous script's.
    const loop = 'while true do coroutine.resume(coroutine.create(function() while true do end end)) end';
    engine.define(`s${n}`, Buffer.from(`local n = 0 ${'n = n + 1 '.repeat(n)}${loop}`));
    const outcome = engine.run(`s${n}`, new Args(), 0, 0, new ReplyWriter());
    outcomes.set(outcome, (outcomes.get(outcome) ?? 0) + 1);
  }
  expect([...outcomes]).toEqual([[OUTCOME.stopped, PLACES]]);
});

test.each([
  'table.sort({1, 2}, function() while true do end end)',
  "pcall(string.find, ('a'):rep(500), ('a-'):rep(30) .. 'b')",
  "pcall(redis.call, 'ping')",
  "loadstring(('f()'):rep(1e5))",
  "string.find(('a'):rep(1e5), ('a'):rep(1e4) .. 'b', 1, true)",
])('a script can be stopped inside a library function, and reports its line: %s', (line) => {
  let nowMs = 0;
  const engine = new CompiledEngine({
    heapBytes,
    host: {
      call: () => false,
      runsOn: () => false,
      log() {},
      selectSinks() {},
      makeFinal: () => true,
      allows: () => true,
      find: () => null,
    },
    version: '7.2.0',
    uptimeMs: () => ++nowMs,
  });
  engine.define('s', Buffer.from(`\n\n${line}\nreturn 1`));
  expect(engine.run('s', new Args(), 0, 0, new ReplyWriter())).toBe(
    line.includes('redis') ? OUTCOME.ended : OUTCOME.stopped,
  );
  expect(engine.failure.line).toBe(3);
});

test('a script can be stopped while its result is converted', () => {
  let nowMs = 0;
  const engine = new CompiledEngine({
    heapBytes,
    host: {
      call: () => true,
      runsOn: () => false,
      log() {},
      selectSinks() {},
      makeFinal: () => true,
      allows: () => true,
      find: () => null,
    },
    version: '7.2.0',
    uptimeMs: () => ++nowMs,
  });
  engine.define('s', Buffer.from('local t = {} for i = 1, 20 do t = {t, t} end return t'));
  expect(engine.run('s', new Args(), 0, 0, new ReplyWriter())).toBe(OUTCOME.stopped);
});
