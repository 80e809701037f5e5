import { expect, test } from 'vitest';
import { CompiledEngine } from '../../../../src/engine/scripting/compiled-engine.ts';
import { OUTCOME, type ScriptHost } from '../../../../src/engine/scripting/engine.ts';
import { ScriptRuntime } from '../../../../src/engine/scripting/script-runtime.ts';
import { createScriptStore, ScriptStore } from '../../../../src/engine/scripting/script-store.ts';
import { heapBytes } from '../../../../src/lua/runtime/limits.ts';
import { Args } from '../../../../src/resp/args.ts';
import { splitInline } from '../../../../src/resp/inline-request.ts';
import { ReplyWriter } from '../../../../src/resp/reply-writer.ts';

const NO_LIMIT = Number.POSITIVE_INFINITY;
const SLOW = Buffer.from(
  "#!lua name=slow\nfor i = 1, 2e5 do end redis.register_function('f', function() return 1 end)",
);
const CALL = new Args();
splitInline(Buffer.from('f'), 0, 1, CALL);

/** A worker whose clock advances by `tickMs` on every read. */
class Thread {
  readonly warnings: string[] = [];
  readonly runtime: ScriptRuntime;
  nowMs = 0;
  tickMs: number;

  constructor(memory: ReturnType<typeof createScriptStore>, tickMs: number, own: Partial<ScriptHost> = {}) {
    this.tickMs = tickMs;
    const host = {
      call: () => true,
      runsOn: () => true,
      log() {},
      selectSinks() {},
      makeFinal: () => true,
      allows: () => true,
      find: () => null,
      ...own,
    };
    const uptimeMs = (): number => (this.nowMs += this.tickMs);
    const engine = new CompiledEngine({ heapBytes, host, version: '7.2.0', uptimeMs });
    this.runtime = new ScriptRuntime(
      new ScriptStore(memory),
      () => engine,
      (text) => this.warnings.push(text),
    );
  }
}

test('the 500 ms timeout applies only to a load by a client', () => {
  const memory = createScriptStore(2 ** 20);
  const [fast, slow] = [new Thread(memory, 0), new Thread(memory, 200)];
  expect(slow.runtime.libraries.add(SLOW, false, NO_LIMIT)).toContain('FUNCTION LOAD timeout');
  expect(fast.runtime.libraries.add(SLOW, false, NO_LIMIT)).toEqual({ name: 'slow' });
  expect(slow.runtime.libraries.prepare(CALL, 0)).toMatchObject({ library: 'slow' });
  // A replica loads the library this way.
  expect(slow.runtime.libraries.add(SLOW, true, null)).toEqual({ name: 'slow' });
});

test('a failed load is logged once, reported by FCALL, and retried', () => {
  const thread = new Thread(createScriptStore(2 ** 20), 5000);
  const { libraries } = thread.runtime;
  thread.runtime.storeLibrary(SLOW);
  expect(libraries.prepare(CALL, 0)).toMatch(/the library 'slow' could not be loaded: .*timeout/);
  thread.nowMs += 1e7;
  expect(libraries.prepare(CALL, 0)).toMatch(/could not be loaded/);
  expect(thread.warnings).toEqual([expect.stringContaining("'slow' could not be loaded")]);
  thread.nowMs += 1e7;
  thread.tickMs = 0;
  expect(libraries.prepare(CALL, 0)).toMatchObject({ library: 'slow' });
  expect(libraries.errorOf('slow')).toBeUndefined();
});

test('a library from a file is kept even if its first line is invalid, and a full store is an error', () => {
  const { runtime, warnings } = new Thread(createScriptStore(2 ** 20), 0);
  const code = Buffer.from('#!js name=other\n');
  runtime.storeLibrary(code);
  runtime.libraries.sync();
  expect(warnings).toEqual([expect.stringContaining("Engine 'js' not found")]);
  expect(runtime.store.libraryPayloads()).toEqual([code]);
  expect(() => runtime.storeLibrary(Buffer.concat([SLOW, Buffer.alloc(2 ** 20, ' ')]))).toThrow(
    'Not enough memory to store the function library',
  );
});

test('a script that calls INFO after a new library was stored can still be stopped', () => {
  const call: ScriptHost['call'] = (_, reply) => {
    reply.integer(thread.runtime.stats().libraries);
    return true;
  };
  const thread: Thread = new Thread(createScriptStore(2 ** 20), 1, { call, runsOn: () => false });
  const { engine } = thread.runtime;
  thread.runtime.storeLibrary(SLOW);
  engine.define('s', Buffer.from("redis.call('info') for i = 1, 1e6 do end"));
  expect(engine.run('s', new Args(), 0, 0, new ReplyWriter())).toBe(OUTCOME.stopped);
});

test('a library ends at its first zero byte only if the whole code has a syntax error', () => {
  const register = (name: string): string => `redis.register_function('${name}', function() end)`;
  const functionsOf = (rest: string): string[] | string => {
    const memory = createScriptStore(2 ** 20);
    const code = Buffer.from(`#!lua name=zero\n${register('f')}${rest}`);
    const added = new Thread(memory, 0).runtime.libraries.add(code, false, NO_LIMIT);
    if (typeof added === 'string') return added;
    // Another thread loads the stored code, as after a restart.
    const { libraries } = new Thread(memory, 0).runtime;
    libraries.sync();
    return libraries.functionsOf('zero').map(({ name }) => name);
  };
  expect(functionsOf(`\0\n${register('g')}`)).toEqual(['f']);
  expect(functionsOf(` local text = '\0' ${register('g')}`)).toEqual(['f', 'g']);
  expect(functionsOf(" local text = '\0'\n)")).toContain("user_function:3: unexpected symbol near ')'");
});
