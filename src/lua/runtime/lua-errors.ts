/**
 * Lua errors and their source positions.
 *
 * Compiled code has the same line numbers as its Lua source, so the position is read from a JavaScript stack trace
 * (code-files.ts). Library functions call script functions through `callFromLibrary`, whose frame represents one level
 * of Lua's stack that has no line.
 */
import { annotationOf, type CallAnnotation, isCompiled, locationOf, type SourceLocation } from './code-files.ts';
import { counted, joinedText, MAX_DEPTH, overflow, run, spend } from './limits.ts';
import type { LuaFunction, LuaResults, LuaValue } from './lua-values.ts';

const LIBRARY_CALL = 'callFromLibrary';
/**
 * The name of the method that resumes a coroutine (coroutine.ts). Frames below it belong to the code that resumed the
 * coroutine.
 */
const COROUTINE_START = 'resumeBody';
/**
 * The size of the first, short stack capture. It suffices for `error('text')`, which should be fast: each frame costs
 * half a microsecond.
 */
const FEW_FRAMES = 4;
/** The maximum number of stack frames that are captured. */
const MAX_FRAMES = 30;
/** The steps charged for capturing and reading a stack trace, which takes about 50 µs. */
const STEPS_PER_STACK = 10_000;

/** The target object of `Error.captureStackTrace`. */
type Trace = { stack?: unknown };

/** An error that Lua code can catch with pcall. */
export class LuaError {
  /** The error value. Usually a string, but `error` accepts any value. */
  readonly value: LuaValue;
  /**
   * The captured stack. It is null inside a protected call, where the position is never needed, because capturing takes
   * 20 times as long as a throw and catch.
   */
  private readonly trace: Trace | null;
  /** The number of innermost functions that `location` skips, because their bodies had not started. */
  private readonly skipped: number;

  /**
   * `level` selects the position prefix of a string message, as in Lua's `error`: 0 for no prefix, 1 for the line that
   * called the library function, and 2 for the line that called the function containing that line.
   */
  constructor(value: LuaValue, level = 0, skipped = 0) {
    this.skipped = skipped;
    this.trace = run.guards > 0 ? null : stack(MAX_FRAMES, LuaError);
    this.value = typeof value === 'string' && level > 0 ? joinedText(where(level) + value) : value;
  }

  /**
   * The position at which the error was thrown. Null if no Lua code was running, or if it was thrown inside a protected
   * call.
   */
  get location(): SourceLocation | null {
    if (this.trace === null) return null;
    const known = locations(this.trace).filter((location) => location !== null);
    return known[this.skipped] ?? null;
  }
}

/**
 * Returns the prefix 'chunk:line: ' for the caller at `level`, or '' if that caller has no line, like luaL_where. Level
 * 1 is the caller of the running library function.
 */
export function where(level: number): string {
  return prefix(caller(level));
}

/** Returns the current line of the innermost Lua function, or 0 if no Lua code is running. */
export function runningLine(): number {
  return locations(stack(MAX_FRAMES, runningLine)).find((location) => location !== null)?.line ?? 0;
}

/**
 * Returns the name by which the running library function was called, and whether it was called as a method. Returns
 * null if another library function, such as pcall, called it, because it then has no name.
 */
export function calledAs(): Pick<CallAnnotation, 'name' | 'isMethod'> | null {
  const frame = levels(1, calledAs)[0];
  if (frame === undefined) return { name: '', isMethod: false };
  return frame.getFunctionName() === LIBRARY_CALL ? null : annotationOf(frame);
}

/** Returns 'chunk:line: ' of the position where JavaScript itself threw an error. */
export function whereThrown(error: Error): string {
  return prefix(locations(error)[0]);
}

function prefix(location: SourceLocation | null | undefined): string {
  return location === undefined || location === null ? '' : `${location.chunk}:${location.line}: `;
}

function caller(level: number): SourceLocation | null | undefined {
  const frame = levels(level, caller)[level - 1];
  return frame === undefined || (level > 1 && annotationOf(frame).isLast) ? undefined : locationOf(frame);
}

/**
 * Returns the frames below the function `top` that represent levels of Lua's stack. Captures a longer trace if a short
 * one contains fewer than `count` levels.
 */
function levels(count: number, top: unknown): NodeJS.CallSite[] {
  spend(STEPS_PER_STACK);
  const found = ownLevels(framesOf(stack(FEW_FRAMES, top)));
  return found.length < count ? ownLevels(framesOf(stack(MAX_FRAMES, top))) : found;
}

/** Returns the frames that are levels of the running coroutine's stack. */
function ownLevels(frames: readonly NodeJS.CallSite[]): NodeJS.CallSite[] {
  const end = frames.findIndex((frame) => frame.getFunctionName() === COROUTINE_START);
  return (end < 0 ? frames : frames.slice(0, end)).filter(isLevel);
}

/** Captures up to `frames` stack frames, starting with the caller of the function `top`. */
function stack(frames: number, top: unknown): Trace {
  const { stackTraceLimit } = Error;
  Error.stackTraceLimit = frames;
  const trace = {};
  Error.captureStackTrace(trace, top as () => void);
  Error.stackTraceLimit = stackTraceLimit;
  return trace;
}

const keepFrames = (_: Error, frames: NodeJS.CallSite[]): NodeJS.CallSite[] => frames;

/** Returns true if a frame is a level of Lua's stack: compiled Lua code, or a call from the library into Lua code. */
function isLevel(frame: NodeJS.CallSite): boolean {
  return isCompiled(frame) || frame.getFunctionName() === LIBRARY_CALL;
}

function framesOf(trace: Trace): NodeJS.CallSite[] {
  const { prepareStackTrace } = Error;
  Error.prepareStackTrace = keepFrames;
  try {
    // The frames are unavailable if the stack was too full to prepare the trace.
    return Array.isArray(trace.stack) ? trace.stack : [];
  } finally {
    Error.prepareStackTrace = prepareStackTrace;
  }
}

/** Returns the levels of Lua's stack, innermost first, from the caller of the running library function on. */
function locations(trace: Trace): (SourceLocation | null)[] {
  return framesOf(trace).filter(isLevel).map(locationOf);
}

/** The stack cost of a call from the library, in units of `run.depth`. */
const CALL_DEPTH = 3;
/** The maximum number of nested calls from the library, as in Lua. */
export const MAX_NESTED = 198;

/** The `this` of a function that pcall has called directly. */
export const PROTECTED = Symbol('protected');

/**
 * Throws an error, or returns it if pcall is the direct caller. Use it as `return raise(this, error)`. Pcall treats a
 * returned LuaError like a thrown one, which saves the microsecond that a throw costs.
 */
export function raise(receiver: unknown, error: LuaError): LuaResults {
  if (receiver !== PROTECTED) throw error;
  return error as unknown as LuaValue;
}

/**
 * Calls a script function from the library, forwarding `this`. This file recognizes the frame by its function name
 * (LIBRARY_CALL).
 */
export function callFromLibrary(this: unknown, f: LuaFunction, ...args: readonly LuaValue[]): LuaResults {
  const { depth, nested } = run;
  if (nested === MAX_NESTED) throw new LuaError('C stack overflow');
  if ((run.depth = depth + CALL_DEPTH) > MAX_DEPTH) overflow();
  run.nested = nested + 1;
  run.calledByLibrary = f;
  const results = f.call(this, ...counted(args));
  run.depth = depth;
  run.nested = nested;
  return results;
}

/** Calls a metamethod for an operator. Error positions treat the code that contains the operator as the caller. */
export function callMetamethod(f: LuaFunction, ...args: readonly LuaValue[]): LuaResults {
  const { depth, nested } = run;
  if (nested === MAX_NESTED) throw new LuaError('C stack overflow', 1);
  if ((run.depth = depth + CALL_DEPTH) > MAX_DEPTH) overflow();
  run.nested = nested + 1;
  const results = f(...args);
  run.depth = depth;
  run.nested = nested;
  return results;
}
