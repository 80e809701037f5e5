/**
 * The script engine: Lua is compiled to JavaScript (src/lua) and calls the server through the table `redis`.
 *
 * Invariant 1: when `ScriptHost.call` has returned false, SCRIPT_ENDED is thrown, which no Lua code can catch.
 */

import { hasStack } from '../../../native-free-shm/stack-check.ts';
import { isError } from '../../env/thrown.ts';
import type { Library } from '../../lua/compiler/bindings.ts';
import { compile, HEAP_BYTES_PER_CHARACTER } from '../../lua/compiler/compile.ts';
import { LuaSyntaxError } from '../../lua/compiler/lexer.ts';
import { baseFunctions } from '../../lua/library/base-library.ts';
import { jsonSettings } from '../../lua/library/json/json-library.ts';
import { DEFAULT_SETTINGS } from '../../lua/library/json/json-settings.ts';
import { beginRandom, endRandom } from '../../lua/library/math-random.ts';
import { codeLength, releaseCode } from '../../lua/runtime/code-files.ts';
import {
  allocate,
  BYTES_PER_MEASUREMENT,
  isHeapFull,
  resetLimits,
  run,
  SCRIPT_ENDED,
} from '../../lua/runtime/limits.ts';
import { LuaError, runningLine } from '../../lua/runtime/lua-errors.ts';
import { first, type LuaFunction, type LuaValue } from '../../lua/runtime/lua-values.ts';
import { textOfNumber } from '../../lua/runtime/number-texts.ts';
import type { Closure } from '../../lua/runtime/observed-values.ts';
import { errorOf } from '../../lua/runtime/protected-call.ts';
import { LuaTable } from '../../lua/runtime/table.ts';
import type { Args } from '../../resp/args.ts';
import type { ReplyWriter } from '../../resp/reply-writer.ts';
import { countedTextOf } from './byte-texts.ts';
import {
  type LoadedLibrary,
  OUTCOME,
  type ScriptEngine,
  type ScriptError,
  type ScriptFailure,
  type ScriptHost,
} from './engine.ts';
import { FunctionLoader, type Registered } from './function-loader.ts';
import { LibraryVariables } from './library-variables.ts';
import { builtinObjects, loadingGlobals, scriptLibrary } from './lua-environment.ts';
import { IS_COUNTED, RedisLibrary } from './redis-library.ts';
import { ScriptHeap } from './script-heap.ts';
import { writeResult } from './script-results.ts';
import { RUNS, type ScriptStore } from './script-store.ts';
import { Builtins } from './variable-encoding.ts';

const SCRIPT = 'user_script';
const FUNCTION = 'user_function';
/** The interval at which the thread serves other clients while a script runs. */
const POLL_INTERVAL_MS = 1;
/** The value of `lastPollMs` until the script first checks the clock. Most scripts finish before that. */
const NOT_POLLED = -1;
/** The log level of warnings. */
const WARNING = 3;
const LOAD_TIMEOUT = 'ERR Error registering functions: FUNCTION LOAD timeout';
/**
 * Compilation has a timeout because SCRIPT KILL cannot interrupt the compiler. The largest typical source needs a tenth
 * of this time.
 */
const COMPILE_TIMEOUT_MS = 10_000;
const COMPILE_TIMEOUT = 'the source takes too long to compile';
/** Only a syntax error has a line number. The other errors of the compiler are about time and memory. */
const SYNTAX_ERROR = /^\w+:\d+:/;
const IS_RUNNING = 'a script is running';
/** The min heap memory that a compiled script takes, as measured. */
const BYTES_PER_SCRIPT = 3000;
/**
 * Fractions of the scripts' heap limit: CODE_SHARE for compiled code, and LAZY_TEXT_SHARE for concatenated strings that
 * V8 has not flattened yet.
 */
const CODE_SHARE = 1 / 8;
const LAZY_TEXT_SHARE = 1 / 8;
/** The fraction of the scripts' heap limit for the variables of all libraries. */
const VARIABLES_SHARE = 1 / 2;
const TOO_MANY_VARIABLES = "ERR not enough memory for the library's variables, so this call has not changed them";
/** Longer error messages are truncated, because a message is copied several times on its way to the client. */
const MAX_ERROR_LENGTH = 1024 * 1024;

export interface EngineDeps {
  host: ScriptHost;
  /** Redis's version, for redis.REDIS_VERSION. */
  version: string;
  uptimeMs: () => number;
  /** See Machine.heapBytes. The growth while a library loads counts as that library's memory. */
  heapBytes: () => number;
  /**
   * What scripts leave for later ones: the sequence of math.random and the settings of cjson. If it is omitted, each
   * script gets the same numbers, as before Redis 7, and the default settings.
   */
  shared?: Pick<ScriptStore, 'randomSequence' | 'jsonSettings' | 'changeJsonSettings'>;
}

interface CompiledLibrary {
  readonly main: LuaFunction;
  readonly names: readonly string[];
  readonly variables: LibraryVariables;
}

/**
 * Compiles and runs the scripts and function libraries of one thread, one at a time, under limits of time and memory.
 */
export class CompiledEngine implements ScriptEngine {
  readonly failure: ScriptFailure = { text: '', line: 0 };
  readonly error: ScriptError = { isCounted: false };
  readonly maxCodeBytes: number;
  isRunning = false;
  private readonly deps: EngineDeps;
  private readonly heap = new ScriptHeap();
  private readonly loader = new FunctionLoader();
  private readonly redis: RedisLibrary;
  private readonly library: Library;
  private readonly loading: Library;
  private readonly scripts = new Map<string, LuaFunction>();
  private readonly libraries = new Map<string, CompiledLibrary>();
  private readonly functions = new Map<string, { readonly variables: LibraryVariables; readonly index: number }>();
  private builtins: Builtins | null = null;
  /** The variables of the running function's library, or null. */
  private variables: LibraryVariables | null = null;
  /** One of RUNS: whose cjson settings are in use. */
  private kind: number = RUNS.nothing;
  private lastPollMs = Number.NaN;
  private isCompiling = false;
  /** The deadline, in uptime ms, for the current compilation or library load. Infinity otherwise. */
  private deadlineMs = Number.POSITIVE_INFINITY;

  constructor(deps: EngineDeps) {
    this.deps = deps;
    this.redis = new RedisLibrary(deps.host, deps.version, this.loader.register);
    this.library = scriptLibrary(this.redis.table, this.redis.withoutResults, deps.uptimeMs);
    this.loading = { ...this.library, mainGlobals: loadingGlobals(this.redis.loadTable), describesClosures: true };
    this.maxCodeBytes = Math.floor(this.heap.maxBytes * CODE_SHARE);
  }

  monotonicMs(): number {
    return this.deps.uptimeMs();
  }

  /** Compiles under the limits of a script. Returns the chunk's function, or the error. */
  private compile(source: Buffer, chunk: string, library: Library): LuaFunction | string {
    if (this.isRunning) return IS_RUNNING;
    this.heap.limitCachedCode();
    this.begin();
    this.isCompiling = true;
    this.deadlineMs = this.deps.uptimeMs() + COMPILE_TIMEOUT_MS;
    try {
      return compile(countedTextOf(source, 0, source.length), chunk, library);
    } catch (thrown) {
      if (thrown instanceof LuaSyntaxError) return thrown.message.slice(0, MAX_ERROR_LENGTH);
      return thrown === SCRIPT_ENDED ? (this.shortage ?? COMPILE_TIMEOUT) : String(this.errorOf(thrown).value);
    } finally {
      this.isCompiling = false;
      this.end();
    }
  }

  // ---- scripts

  define(name: string, source: Buffer): number | string {
    const main = this.compile(source, SCRIPT, this.library);
    if (typeof main === 'string') return main;
    this.scripts.set(name, main);
    return codeBytes(main, source);
  }

  forgetScript(name: string): void {
    const main = this.scripts.get(name);
    if (main !== undefined) releaseCode(main);
    this.scripts.delete(name);
  }

  run(name: string, args: Args, firstKey: number, keys: number, reply: ReplyWriter): number {
    const { globals } = this.library;
    this.begin(RUNS.script);
    // Allow unflattened concatenated strings only in scripts. Functions (FCALL) get no such allowance, because their
    // strings can outlive the call.
    run.lazyBytes = this.heap.maxBytes * LAZY_TEXT_SHARE;
    try {
      globals.replace('KEYS', tableOf(args, firstKey, firstKey + keys));
      globals.replace('ARGV', tableOf(args, firstKey + keys, args.count));
      return this.answer(first(this.scripts.get(name)!()), reply);
    } catch (thrown) {
      return this.fail(thrown);
    } finally {
      // Clear KEYS and ARGV, because library functions share the same globals table.
      globals.replace('KEYS', undefined);
      globals.replace('ARGV', undefined);
      this.end();
    }
  }

  private answer(result: LuaValue, reply: ReplyWriter): number {
    this.recordCounted(result);
    writeResult(result, reply, this.redis.resp);
    return OUTCOME.done;
  }

  private end(): void {
    this.isRunning = false;
    this.deadlineMs = Number.POSITIVE_INFINITY;
    this.redis.releaseBuffers();
    endRandom(false);
    if (jsonSettings.isChanged && this.kind !== RUNS.nothing)
      this.deps.shared?.changeJsonSettings(this.kind, (text) => jsonSettings.addChangesTo(text));
    resetLimits();
  }

  private begin(kind: number = RUNS.nothing): void {
    const { shared } = this.deps;
    this.kind = kind;
    this.isRunning = true;
    this.failure.text = '';
    this.failure.line = 0;
    this.error.isCounted = false;
    this.redis.resp = 2;
    this.lastPollMs = NOT_POLLED;
    this.hasEnded = false;
    this.shortage = null;
    resetLimits(this.mayContinue);
    jsonSettings.load(shared?.jsonSettings(kind) ?? DEFAULT_SETTINGS);
    // Every thread runs the code of a library, and must get the same numbers.
    beginRandom(kind === RUNS.nothing ? null : (shared?.randomSequence ?? null));
  }

  /** True if `mayContinue` has terminated the script, for example because `ScriptHost.runsOn` returned false. */
  private hasEnded = false;
  /** The resource shortage for which the script must be terminated, or null. */
  private shortage: 'not enough memory' | 'stack overflow' | null = null;

  private readonly mayContinue = (): boolean => {
    const nowMs = this.deps.uptimeMs();
    if (this.lastPollMs === NOT_POLLED) this.lastPollMs = nowMs;
    if (nowMs - this.lastPollMs < POLL_INTERVAL_MS) return true;
    this.lastPollMs = nowMs;
    // Terminate the script if too little heap or stack remains to run other clients' commands. Otherwise it could block
    // this thread indefinitely.
    this.shortage = isHeapFull() ? 'not enough memory' : hasStack() ? null : 'stack overflow';
    run.isInServer = true;
    this.hasEnded = this.shortage !== null || nowMs > this.deadlineMs || !(this.isCompiling || this.deps.host.runsOn());
    run.isInServer = false;
    if (this.hasEnded && this.shortage === null) this.redis.endLine = runningLine();
    return !this.hasEnded;
  };

  /**
   * Records in `failure` why the script failed, and returns the OUTCOME. Rethrows an exception that came from the
   * server's own code.
   */
  private fail(thrown: unknown): number {
    if (run.isInServer) throw thrown;
    if (this.shortage !== null) {
      this.failure.text = `ERR ${this.shortage}`;
      return OUTCOME.failed;
    }
    if (thrown === SCRIPT_ENDED) {
      // The script is restarted or has been killed, so its random numbers have had no effect.
      endRandom(true);
      // Its second run must also start with the same settings as the first.
      if (!this.hasEnded) this.kind = RUNS.nothing;
      this.failure.line = this.redis.endLine;
      return this.hasEnded ? OUTCOME.stopped : OUTCOME.ended;
    }
    const error = this.errorOf(thrown);
    this.recordCounted(error.value);
    this.failure.text = textOfError(error);
    this.failure.line = error.location?.line ?? 0;
    return OUTCOME.failed;
  }

  /**
   * Converts a thrown value to a Lua error. A bug in the Lua compiler or library is logged and terminates only the
   * script, because code outside the server cannot leave data partially modified.
   */
  private errorOf(thrown: unknown): LuaError {
    try {
      return errorOf(thrown);
    } catch {
      this.deps.host.log(WARNING, `Internal error in the script engine: ${isError(thrown) ? thrown.stack : thrown}`);
      return new LuaError('internal error in the script engine, see the server log');
    }
  }

  private recordCounted(value: LuaValue): void {
    if (value instanceof LuaTable && value.field(IS_COUNTED) === true) this.error.isCounted = true;
  }

  // ---- functions

  /**
   * Redis compiles the whole code of a library, and Valkey 9.1 only the part before the first zero byte. That part is
   * used if the whole code has a syntax error. The choice depends on the code alone, so every later load repeats it.
   */
  private compileLibrary(code: Buffer): LuaFunction | string {
    const whole = this.compile(code, FUNCTION, this.loading);
    const zeroAt = code.indexOf(0);
    if (typeof whole !== 'string' || zeroAt < 0 || !SYNTAX_ERROR.test(whole)) return whole;
    const prefix = this.compile(code.subarray(0, zeroAt), FUNCTION, this.loading);
    return typeof prefix === 'string' ? whole : prefix;
  }

  loadLibrary(code: Buffer, timeoutMs: number): LoadedLibrary | string {
    const main = this.compileLibrary(code);
    if (typeof main === 'string') return `ERR Error compiling function: ${main}`;
    const heapBefore = this.deps.heapBytes();
    const functions = this.register(main, timeoutMs);
    if (typeof functions === 'string') {
      releaseCode(main);
      return functions;
    }
    const variableBytes = Math.max(this.deps.heapBytes() - heapBefore, 0);
    this.heap.recordCall(variableBytes);
    return {
      functions: functions.map(({ name, description, flags }) => ({ name, description, flags })),
      bytes: codeBytes(main, code) + variableBytes,
      install: (library, stored) => {
        this.builtins ??= new Builtins(builtinObjects(this.loading), this.library);
        const { builtins, prepareChange } = this;
        const roots = functions.map(({ callback }) => callback);
        const [chunk] = (main as Closure).parts!();
        const variables = new LibraryVariables({ roots, chunk, builtins, stored, prepareChange });
        const names = functions.map(({ name }) => name);
        this.libraries.set(library, { main, names, variables });
        for (const [index, name] of names.entries()) this.functions.set(name, { variables, index });
      },
      discard: () => releaseCode(main),
    };
  }

  /** Runs the code of a library. Returns what it has registered, or the error. */
  private register(main: LuaFunction, timeoutMs: number): Registered[] | string {
    this.begin();
    this.deadlineMs = this.deps.uptimeMs() + timeoutMs;
    try {
      return this.loader.load(() => void main());
    } catch (thrown) {
      if (this.fail(thrown) !== OUTCOME.failed) return LOAD_TIMEOUT;
      return `ERR Error registering functions: ${this.failure.text}`;
    } finally {
      this.end();
    }
  }

  forgetLibrary(name: string): void {
    const library = this.libraries.get(name);
    if (library === undefined) return;
    for (const one of library.names) this.functions.delete(one);
    releaseCode(library.main);
    this.libraries.delete(name);
  }

  needsReload(library: string): boolean {
    return this.libraries.get(library)!.variables.isBroken;
  }

  get hasOldVariables(): boolean {
    return this.variables?.isCurrent === false;
  }

  /**
   * See LibraryVariablesDeps. A change to a variable cannot be undone, so the function must not be restarted after it.
   */
  private readonly prepareChange = (): void => {
    if (!hasStack()) throw new LuaError('stack overflow', 1);
    run.isInServer = true;
    const isFinal = this.deps.host.makeFinal();
    run.isInServer = false;
    if (!isFinal) throw SCRIPT_ENDED;
  };

  retainsTooMuch(): boolean {
    return this.heap.isOverRetained();
  }

  collectLibraries(): void {
    this.heap.collect();
  }

  callFunction(name: string, args: Args, firstKey: number, keys: number, reply: ReplyWriter): number {
    const { variables, index } = this.functions.get(name)!;
    this.variables = variables;
    const outcome = this.runFunction(index, args, firstKey, keys, reply);
    this.variables = null;
    try {
      // As in Redis, the variables keep their changes even if the function has failed or was killed.
      if (variables.publish(this.heap.maxBytes * VARIABLES_SHARE)) return outcome;
      throw new LuaError(new LuaTable().with('err', TOO_MANY_VARIABLES));
    } catch (thrown) {
      this.error.isCounted = false;
      return this.fail(thrown);
    }
  }

  private runFunction(index: number, args: Args, firstKey: number, keys: number, reply: ReplyWriter): number {
    const variables = this.variables!;
    this.begin(RUNS.function);
    try {
      variables.catchUp();
      const f = variables.callback(index);
      const result = f(tableOf(args, firstKey, firstKey + keys), tableOf(args, firstKey + keys, args.count));
      return this.answer(first(result), reply);
    } catch (thrown) {
      return this.fail(thrown);
    } finally {
      // A call that has checked the clock or measured the heap may have allocated any amount, so charge it enough to
      // trigger the next heap measurement.
      const isShort = this.lastPollMs === NOT_POLLED && !run.hasMeasured;
      this.heap.recordCall(BYTES_PER_MEASUREMENT - (isShort ? run.bytes : 0));
      this.end();
    }
  }
}

/** Returns the heap memory that a compiled chunk takes. Its long strings keep the source alive. */
function codeBytes(main: LuaFunction, source: Buffer): number {
  return BYTES_PER_SCRIPT + codeLength(main) * HEAP_BYTES_PER_CHARACTER + source.length;
}

/** Returns the arguments [start, end) as a Lua array of strings. */
function tableOf(args: Args, start: number, end: number): LuaTable {
  allocate((end - start) * 8);
  const values = new Array<LuaValue>(end - start);
  for (let i = start; i < end; i++) values[i - start] = countedTextOf(args.buf, args.starts[i], args.ends[i]);
  return new LuaTable(values);
}

function textOfError({ value }: LuaError): string {
  if (value instanceof LuaTable) {
    const text = value.field('err');
    if (typeof text === 'number') return textOfNumber(text);
    return typeof text === 'string' ? text.slice(0, MAX_ERROR_LENGTH) : 'ERR unknown error';
  }
  return `ERR ${(baseFunctions.tostring(value) as string).slice(0, MAX_ERROR_LENGTH)}`;
}
