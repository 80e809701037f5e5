/**
 * Coroutines. In a chunk that uses them, every function is compiled to a generator, so that execution can be suspended
 * inside nested calls:
 *
 *   f(x)  ──►  isGenerator(t = begin(f, x)) ? yield* t : t
 *
 * As in Lua 5.1, a function that the library calls (for pcall, sort, gsub or a metamethod) cannot yield.
 */

import { run, spend } from './limits.ts';
import { callFromLibrary, LuaError } from './lua-errors.ts';
import { all, type LuaFunction, type LuaResults, type LuaValue, NO_RESULTS } from './lua-values.ts';
import type { ValueObserver } from './observed-values.ts';

/**
 * A running generator. It yields the arguments of coroutine.yield, and is resumed with the values that coroutine.yield
 * returns.
 */
type Running = Generator<readonly LuaValue[], LuaResults, readonly LuaValue[]>;
type GeneratorFunction = (...args: LuaValue[]) => Running;
interface Resumable extends LuaFunction {
  generator?: GeneratorFunction;
}

/** A right-hand operand for `instanceof` that matches all generators. JavaScript has no global name for their class. */
function AnyGenerator(): void {}
AnyGenerator.prototype = Object.getPrototypeOf(function* () {}).prototype;

/** Returns true if a call has returned a running generator instead of its results. */
export function isGenerator(value: unknown): value is Running {
  return value instanceof (AnyGenerator as unknown as new () => Running);
}

const STEPS_PER_CALL = 20;

/** A sentinel resume value that signals to coroutine.yield that yielding is not possible here, so that it throws. */
const CANNOT_YIELD: readonly LuaValue[] = Object.freeze([]);

/**
 * Wraps a generator function as a Lua function. When the wrapper is called directly instead of through `begin`, the
 * generator runs to completion, and any yield raises an error.
 */
export function generator(made: GeneratorFunction): LuaFunction {
  const f: Resumable = (...args) => {
    const running = made(...args);
    let step = running.next(NO_RESULTS);
    while (step.done !== true) step = running.next(CANNOT_YIELD);
    return step.value;
  };
  f.generator = made;
  return f;
}

/** Starts a call from inside a generator. Returns a generator if `f` can yield, otherwise the results of `f`. */
export function begin(f: LuaFunction, ...args: LuaValue[]): LuaResults | Running {
  const { generator } = f as Resumable;
  return generator === undefined ? f(...args) : generator(...args);
}

/** Returns `f` with `first` bound as its first argument. The bound function can yield if `f` can. */
export function withFirst(f: Resumable, first: LuaValue): LuaFunction {
  const bound: Resumable = (...args) => f(first, ...args);
  const { generator } = f;
  if (generator !== undefined) bound.generator = (...args) => generator(first, ...args);
  return bound;
}

function* yieldOnce(...args: readonly LuaValue[]): Running {
  const results = yield args;
  if (results === CANNOT_YIELD) throw new LuaError('attempt to yield across metamethod/C-call boundary');
  return results;
}

export const yieldFunction: LuaFunction = generator(yieldOnce);

/** Returns true for functions of a chunk that uses coroutines, and false for library functions. */
export function canYield(f: LuaValue): f is LuaFunction {
  return typeof f === 'function' && f !== yieldFunction && (f as Resumable).generator !== undefined;
}

export type CoroutineStatus = 'suspended' | 'running' | 'normal' | 'dead';

type Step = IteratorResult<readonly LuaValue[], LuaResults>;

/**
 * A Lua coroutine (type `thread`), which runs its body as a generator. `Coroutine.current` is the running one, or null.
 */
export class Coroutine {
  static current: Coroutine | null = null;
  status: CoroutineStatus = 'suspended';
  observer: ValueObserver | null = null;
  private readonly body: GeneratorFunction | null;
  private running: Running | null = null;
  private outer: Coroutine | null = null;
  /** The coroutine's call depth, saved while it is suspended. While it runs, `run.depth` holds the depth. */
  private depth = 0;

  /**
   * `body` must be a function for which `canYield` is true. With null, this stands for a coroutine of another thread,
   * and its observer must prevent that it is resumed.
   */
  constructor(body: LuaFunction | null) {
    this.body = (body as Resumable | null)?.generator ?? null;
  }

  get hasBody(): boolean {
    return this.body !== null;
  }

  /**
   * Runs the coroutine until it yields or returns, and returns those values. An error in the body propagates to the
   * caller and leaves the coroutine dead.
   */
  resume(args: readonly LuaValue[]): readonly LuaValue[] {
    if (this.status !== 'suspended') throw new LuaError(`cannot resume ${this.status} coroutine`);
    this.observer?.willChange(this);
    // Charge per nested call, because resuming re-enters every generator in the `yield*` chain.
    spend(this.depth * STEPS_PER_CALL);
    this.outer = Coroutine.current;
    if (this.outer !== null) this.outer.status = 'normal';
    Coroutine.current = this;
    this.status = 'running';
    const { depth, nested } = run;
    let next: CoroutineStatus = 'dead';
    try {
      const isNew = this.running === null;
      this.running ??= this.body!(...args);
      const step = this.resumeBody(this.running, isNew ? NO_RESULTS : args);
      if (step.done !== true) next = 'suspended';
      return all(step.value);
    } finally {
      run.depth = depth;
      run.nested = nested;
      this.status = next;
      Coroutine.current = this.outer;
      if (this.outer !== null) this.outer.status = 'running';
    }
  }

  /**
   * Runs the body until its next yield. Error positions treat the library as the body's caller. lua-errors.ts
   * recognizes this method by name in stack traces.
   */
  private resumeBody(running: Running, args: readonly LuaValue[]): Step {
    const next = (): Step => {
      run.depth = this.depth;
      const step = running.next(args);
      this.depth = run.depth;
      return step;
    };
    return callFromLibrary(next as unknown as LuaFunction) as unknown as Step;
  }
}
