import { expect, test } from 'vitest';
import { CompiledEngine } from '../../../../src/engine/scripting/compiled-engine.ts';
import { OUTCOME } from '../../../../src/engine/scripting/engine.ts';
import { heapBytes } from '../../../../src/lua/runtime/limits.ts';
import { Args } from '../../../../src/resp/args.ts';
import { ReplyWriter } from '../../../../src/resp/reply-writer.ts';

const mistake = (): never => {
  throw new TypeError('a mistake');
};

/** Runs a script on an engine whose host throws on every command and ACL check. */
function run(source: string, logged: string[] = []): number {
  const log = (_: number, text: string) => void logged.push(text);
  const engine = new CompiledEngine({
    heapBytes,
    host: {
      call: mistake,
      runsOn: () => true,
      log,
      selectSinks() {},
      makeFinal: () => true,
      allows: mistake,
      find: () => null,
    },
    version: '7.2.0',
    uptimeMs: () => 0,
  });
  engine.define('s', Buffer.from(source));
  return engine.run('s', new Args(), 0, 0, new ReplyWriter());
}

test('an internal error of the engine fails only the script, and is logged', () => {
  const logged: string[] = [];
  expect(run("pcall(redis.acl_check_cmd, 'ping')", logged)).toBe(OUTCOME.failed);
  expect(logged).toEqual([expect.stringContaining('TypeError: a mistake')]);
});

test('an internal error in a command propagates to the caller', () => {
  expect(() => run("pcall(redis.call, 'ping')")).toThrow('a mistake');
});

test.each(["pcall(redis.call, 'ping')", "coroutine.resume(coroutine.create(function() redis.call('ping') end))"])(
  'Lua cannot catch a stack overflow inside a command: %s',
  (source) => {
    const call = (): boolean => !call();
    const engine = new CompiledEngine({
      heapBytes,
      host: {
        call,
        runsOn: () => true,
        log() {},
        selectSinks() {},
        makeFinal: () => true,
        allows: () => true,
        find: () => null,
      },
      version: '7.2.0',
      uptimeMs: () => 0,
    });
    engine.define('s', Buffer.from(source));
    expect(() => engine.run('s', new Args(), 0, 0, new ReplyWriter())).toThrow(RangeError);
  },
);
