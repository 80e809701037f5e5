/**
 * Enforces the limits of a running script: time, call depth and memory. Compiled code updates the counters in `run`
 * inline, which is cheap, and calls a function in this file when a counter is exhausted. A step is a small unit of
 * work, roughly one byte or element visited.
 *
 * Invariant 1: no code that a script can reach runs for longer than about a millisecond without charging steps. This
 *              includes library functions that loop over strings or tables.
 *
 * Invariant 2: pcall never catches `SCRIPT_ENDED`, which terminates a script. Only the engine catches it.
 *
 * Invariant 3: `run.bytes` only determines when the heap is measured, and never fails a script itself (rule "scripts
 *              are measured"). The call depth has fixed limits.
 *
 * Invariant 4: every concatenated string passes through `joinedText` before a script receives it.
 */
import { constants } from 'node:buffer';
import { getHeapStatistics } from 'node:v8';
import { LuaError } from './lua-errors.ts';
import type { LuaFunction, LuaValue } from './lua-values.ts';

/** The number of steps between two clock checks. This many steps take about 100 µs. */
const STEPS_PER_CHECK = 20_000;
/** Redis's Lua allows 20,000 nested calls. */
export const MAX_DEPTH = 19_990;
/** A script may allocate this much before the heap is measured. */
export const BYTES_PER_MEASUREMENT = 4 * 1024 * 1024;
/**
 * The maximum number of string bytes that a script can process between two clock checks. An operation that counts as
 * one step may read or copy a whole string, so long strings shorten the interval.
 */
const STRING_BYTES_PER_CHECK = 32 * 1024 * 1024;
/**
 * A script can catch "not enough memory" with pcall. It is terminated when the heap exceeds the limit by this factor.
 */
const MAX_EXCESS = 1.25;
/**
 * A script is also terminated after it catches "not enough memory" this many times in a row, because each failure costs
 * a full garbage collection.
 */
const MAX_FAILED_COLLECTIONS = 3;
/**
 * The fraction of the heap limit that a script can always allocate, regardless of other heap usage. A garbage
 * collection must also leave this fraction free, because otherwise a script just below the limit would collect garbage
 * continuously.
 */
const MARGIN_SHARE = 1 / 8;
/**
 * Concatenated strings up to this length are not charged, because their fragments already take nearly as much memory as
 * the flattened copy.
 */
const MAX_UNCOUNTED_TEXT = 256;
/** Value lists up to this length are not charged, because they cost about as much as the call itself. */
const MAX_UNCOUNTED_VALUES = 16;
const VALUE_BYTES = 8;
/** V8 aborts the process when an array grows beyond about twice this length. */
const MAX_ARRAY_LENGTH = 2 ** 26;

/** Thrown to terminate a script from outside. Lua code cannot catch it. */
export const SCRIPT_ENDED = { toString: () => 'the script was ended' };

function always(): boolean {
  return true;
}

/**
 * The counters of the running script. Each thread runs one script at a time. Generated code accesses `steps` and
 * `depth` by name.
 */
export const run = {
  /** The steps remaining until the next clock check. */
  steps: STEPS_PER_CHECK,
  /** The interval between clock checks, in steps. It is reduced when the script has long strings. */
  stepsPerCheck: STEPS_PER_CHECK,
  /** The number of nested calls. */
  depth: 0,
  /** The number of nested calls from the library or from operators into Lua functions. */
  nested: 0,
  /** The number of enclosing protected calls: pcall, xpcall and coroutine.resume. */
  guards: 0,
  /** The function that was most recently called through `callFromLibrary`. */
  calledByLibrary: null as LuaFunction | null,
  /** Bytes that may be allocated until the heap is measured. */
  bytes: BYTES_PER_MEASUREMENT,
  /** True if the heap has been measured at least once during this script. */
  hasMeasured: false,
  /** Returns false if the script must be terminated. Called about every 100 µs. */
  mayGoOn: always,
  /** The heap must stay below this many bytes. */
  maxHeapBytes: Number.POSITIVE_INFINITY,
  /** The lowest heap size measured during this script. Any usage above it is attributed to the script. */
  minHeapBytes: Number.POSITIVE_INFINITY,
  /** The number of consecutive garbage collections after which an allocation still did not fit. */
  failedCollections: 0,
  /**
   * Collects garbage. The engine sets it together with `maxHeapBytes`. It may stop as soon as `isEnough` returns true.
   */
  collectGarbage: (_isEnough: () => boolean): void => {},
  /** The remaining budget, in bytes, of concatenated strings that `joinedText` may leave unflattened. */
  lazyBytes: 0,
  /**
   * True while the server executes a command for the script. An exception thrown there is not a Lua error, because the
   * data may be partially modified.
   */
  isInServer: false,
  /** `joinedText` stores a character here, so that V8 cannot optimize away the read that flattens the string. */
  lastCharacter: 0,
};

/** Resets the counters. Called before a script starts, and again without an argument after the script has finished. */
export function resetLimits(mayGoOn = always): void {
  run.mayGoOn = mayGoOn;
  run.steps = run.stepsPerCheck = STEPS_PER_CHECK;
  run.bytes = BYTES_PER_MEASUREMENT;
  run.hasMeasured = false;
  run.failedCollections = 0;
  run.minHeapBytes = Number.POSITIVE_INFINITY;
  run.lazyBytes = 0;
  run.isInServer = false;
  run.depth = 0;
  run.nested = 0;
  run.guards = 0;
  // Drop the reference, because the closure would retain the previous script's variables.
  run.calledByLibrary = null;
}

/** Disables the clock checks, so that the running script can no longer be terminated from outside. */
export function disableClockChecks(): void {
  run.mayGoOn = always;
}

/**
 * Charges steps for the work of a library function, about one per byte or element visited. Throws SCRIPT_ENDED if the
 * script must be terminated.
 */
export function spend(steps: number): void {
  if ((run.steps -= steps) < 0) look();
}

/**
 * The periodic clock check: refills the step counter, and throws SCRIPT_ENDED if the script must be terminated.
 * Compiled code calls this by name when its steps are exhausted.
 */
export function look(): void {
  run.steps = run.stepsPerCheck;
  if (!run.mayGoOn()) throw SCRIPT_ENDED;
}

/** Throws "stack overflow". Compiled code calls this when its calls are nested too deeply. */
export function overflow(): never {
  // Skip the function that was just entered, so that the error reports the line of the call in its caller.
  throw new LuaError('stack overflow', 2, 1);
}

/**
 * Charges steps and memory for a value list of arbitrary length that is about to become arguments, results or
 * table elements. Returns the list.
 */
export function counted(values: readonly LuaValue[]): readonly LuaValue[] {
  const { length } = values;
  if (length <= MAX_UNCOUNTED_VALUES) return values;
  checkArrayLength(length);
  spend(length >> 3);
  allocate(length * VALUE_BYTES);
  return values;
}

/** Throws "not enough memory" before an array exceeds the length that V8 supports. */
export function checkArrayLength(length: number): void {
  if (length > MAX_ARRAY_LENGTH) throw new LuaError('not enough memory', 0);
}

/**
 * Charges bytes that the script has allocated or is about to allocate. Periodically measures the heap, and throws "not
 * enough memory" if it is over the limit.
 */
export function allocate(bytes: number): void {
  if ((run.bytes -= bytes) < 0) measure(bytes);
}

/**
 * Charges a string of `length` bytes before it is created. If the string extends an existing one, only the `added`
 * bytes are charged.
 */
export function allocateText(length: number, added = length): void {
  if (length > constants.MAX_STRING_LENGTH) throw new LuaError('not enough memory', 0);
  recordText(length);
  allocate(added);
}

/**
 * Charges a string that was built with + or `repeat`, and returns it. V8 represents such a string as a rope and
 * flattens it on the first read. No heap measurement would anticipate that allocation, so once `run.lazyBytes` is
 * exhausted, the string is flattened immediately.
 */
export function joinedText(text: string): string {
  const { length } = text;
  if (length <= MAX_UNCOUNTED_TEXT) return text;
  allocateText(length);
  if (length <= run.lazyBytes) run.lazyBytes -= length;
  else run.lastCharacter = text.charCodeAt(0);
  return text;
}

/**
 * Returns an independent copy of a short string, for values that outlive a script. In V8, a slice of a long string
 * keeps the whole string alive.
 */
export function detachedText(text: string): string {
  return Buffer.from(text, 'latin1').toString('latin1');
}

/** Records that the script has a string of this length. Long strings shorten the interval between clock checks. */
function recordText(length: number): void {
  if (length * run.stepsPerCheck <= STRING_BYTES_PER_CHECK) return;
  run.stepsPerCheck = Math.floor(STRING_BYTES_PER_CHECK / length);
  run.steps = Math.min(run.steps, run.stepsPerCheck);
}

function measure(bytes: number): void {
  run.hasMeasured = true;
  run.bytes = BYTES_PER_MEASUREMENT;
  if (!isOverHeap(run.maxHeapBytes, bytes)) {
    run.failedCollections = 0;
    return;
  }
  if (bytes < run.maxHeapBytes) run.failedCollections++;
  // Force another measurement at the next allocation.
  run.bytes = 0;
  throw new LuaError('not enough memory', 0);
}

/**
 * Returns true if the script must be terminated because of its memory usage: it keeps catching "not enough memory", or
 * it has exceeded the limit by MAX_EXCESS with memory that is not charged.
 */
export function isHeapFull(): boolean {
  return run.failedCollections >= MAX_FAILED_COLLECTIONS || isOverHeap(run.maxHeapBytes * MAX_EXCESS, 0);
}

/**
 * Returns true if allocating `bytes` more would exceed `limit`. Collects garbage first, so that a script does not fail
 * because of garbage.
 */
function isOverHeap(limit: number, bytes: number): boolean {
  const margin = limit * MARGIN_SHARE;
  const used = heapBytes();
  run.minHeapBytes = Math.min(run.minHeapBytes, used);
  // Always allow the margin, so that the heap usage of other clients cannot fail a script that needs little memory.
  if (used + bytes <= Math.max(limit, run.minHeapBytes + margin)) return false;
  const isEnough = (): boolean => {
    const left = heapBytes();
    run.minHeapBytes = Math.min(run.minHeapBytes, left);
    return left + bytes <= Math.max(limit - margin, run.minHeapBytes + margin / 2);
  };
  if (bytes < limit) run.collectGarbage(isEnough);
  // A garbage collection is slow, so check the clock at the next step.
  run.steps = 0;
  return !isEnough();
}

/**
 * Returns the used size of this thread's heap, including garbage. Buffers are excluded, because most of them belong to
 * other clients.
 */
export function heapBytes(): number {
  return getHeapStatistics().used_heap_size;
}
