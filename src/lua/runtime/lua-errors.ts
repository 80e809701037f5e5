/**
 * Errors of Lua code, and where they happened.
 *
 * Compiled code has the lines of its Lua source, so the stack of JavaScript tells the line (code-files.ts). Functions
 * of the library that call a function of the script do it through `callFromLibrary`: that frame is one level of Lua's
 * stack without a line.
 */
import { type CallNote, isCompiled, locationOf, noteOf, type SourceLocation } from './code-files.ts';
import { counted, joinedText, MAX_DEPTH, overflow, run, spend } from './limits.ts';
import type { LuaFunction, LuaResults, LuaValue } from './lua-values.ts';

const LIBRARY_CALL = 'callFromLibrary';
/** What is below this function belongs to another coroutine (coroutine.ts). */
const COROUTINE_START = 'resumeBody';
/** This many frames are enough for `error('text')`, which should be fast: each frame costs half a microsecond. */
const FEW_FRAMES = 4;
/** Deeper frames are of no interest. */
const MAX_FRAMES = 30;
/** Reading a stack takes some 50 µs. */
const STEPS_PER_STACK = 10_000;

/** What JavaScript has captured a stack into. */
type Trace = { stack?: unknown };

/** An error that Lua code can catch with pcall. */
export class LuaError {
  /** Mostly a string; `error` takes any value. */
  readonly value: LuaValue;
  /**
   * Holds the stack. It is null inside of pcall, where nobody asks for the position: capturing it takes 20 times as
   * long as a throw and catch.
   */
  private readonly trace: Trace | null;
  /** The number of innermost functions that had not begun. They do not count for the error's position. */
  private readonly skipped: number;

  /**
   * `level` is as in Lua's `error`. With 1, the text begins with the line that called the library function. With 2, it
   * begins with the line that called that function. With 0, the text stays as it is.
   */
  constructor(value: LuaValue, level = 0, skipped = 0) {
    this.skipped = skipped;
    this.trace = run.guards > 0 ? null : stack(MAX_FRAMES, LuaError);
    this.value = typeof value === 'string' && level > 0 ? joinedText(where(level) + value) : value;
  }

  /** The position where it was thrown. It is null if no Lua code was running, or if pcall has caught it. */
  get location(): SourceLocation | null {
    if (this.trace === null) return null;
    const known = locations(this.trace).filter((location) => location !== null);
    return known[this.skipped] ?? null;
  }
}

/**
 * Returns 'chunk:line: ' of the caller at `level`, or '' if that has no line. Level 1 is the caller of the running
 * library function.
 */
export function where(level: number): string {
  return prefix(caller(level));
}

/** Returns the line of the innermost Lua code, or 0 if none runs. */
export function runningLine(): number {
  return locations(stack(MAX_FRAMES, runningLine)).find((location) => location !== null)?.line ?? 0;
}

/**
 * Returns how the running library function was called, or null if the library (pcall, for example) called it, so that
 * it has no name.
 */
export function calledAs(): Pick<CallNote, 'name' | 'isMethod'> | null {
  const frame = levels(1, calledAs)[0];
  if (frame === undefined) return { name: '', isMethod: false };
  return frame.getFunctionName() === LIBRARY_CALL ? null : noteOf(frame);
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
  return frame === undefined || (level > 1 && noteOf(frame).isLast) ? undefined : locationOf(frame);
}

/**
 * Returns the frames below that of `top` that are levels of Lua's stack: the first `count` of them, and perhaps more.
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

/** Returns an object that holds the innermost frames below those of `top`. */
function stack(frames: number, top: unknown): Trace {
  const { stackTraceLimit } = Error;
  Error.stackTraceLimit = frames;
  const trace = {};
  Error.captureStackTrace(trace, top as () => void);
  Error.stackTraceLimit = stackTraceLimit;
  return trace;
}

const keepFrames = (_: Error, frames: NodeJS.CallSite[]): NodeJS.CallSite[] => frames;

/** Returns true for a function of Lua code, or a library function that has called one. */
function isLevel(frame: NodeJS.CallSite): boolean {
  return isCompiled(frame) || frame.getFunctionName() === LIBRARY_CALL;
}

function framesOf(trace: Trace): NodeJS.CallSite[] {
  const { prepareStackTrace } = Error;
  Error.prepareStackTrace = keepFrames;
  try {
    // The stack is missing where it is too full to be described.
    return Array.isArray(trace.stack) ? trace.stack : [];
  } finally {
    Error.prepareStackTrace = prepareStackTrace;
  }
}

/** Returns the levels of Lua's stack, innermost first, from the caller of the running library function on. */
function locations(trace: Trace): (SourceLocation | null)[] {
  return framesOf(trace).filter(isLevel).map(locationOf);
}

/** Stack that a call by the library needs, in units of `run.depth`. */
const CALL_DEPTH = 3;
/** The max number of nested calls by the library, as in Lua. */
const MAX_NESTED = 198;

/** The `this` of a function that pcall has called directly. */
export const PROTECTED = Symbol('protected');

/**
 * Throws an error, or returns it if pcall is the caller: `return raise(this, error)`. Pcall takes a returned error like
 * a thrown one, and throwing takes a microsecond.
 */
export function raise(receiver: unknown, error: LuaError): LuaResults {
  if (receiver !== PROTECTED) throw error;
  return error as unknown as LuaValue;
}

/** Calls a function of the script from the library, and passes `this` on. */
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

/** Calls a metamethod for an operator. For errors in it, the code with the operator is its caller. */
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
