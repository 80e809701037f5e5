/**
 * What a running script may use: time, depth of calls, and memory. Compiled code counts in `run`, which is cheap, and
 * calls a function of this file when a count is used up.
 *
 * Invariant 1: nothing that a script can reach runs for longer than about a millisecond without `spend`. Library
 *              functions that loop over strings or tables count, too.
 * Invariant 2: what ends a script (`SCRIPT_ENDED`) passes through pcall: only the engine catches it.
 * Invariant 3: counts only decide when the heap and the stack are measured. A script fails by the measurement, never by
 *              a count (rule "scripts are measured").
 * Invariant 4: a string that was joined from others passes through `joinedText` before a script gets it.
 */
import { constants } from 'node:buffer';
import { getHeapStatistics } from 'node:v8';
import { LuaError } from './lua-errors.ts';
import type { LuaFunction, LuaValue } from './lua-values.ts';

/** The steps between two checks of the clock, which take some 100 µs. */
const STEPS_PER_LOOK = 20_000;
/** Redis's Lua allows 20,000 nested calls. */
export const MAX_DEPTH = 19_990;
/** A script may allocate this much before the heap is measured. */
export const BYTES_PER_MEASUREMENT = 4 * 1024 * 1024;
/**
 * An operation that counts as one step may read or copy a whole text. Between two checks of the clock it may be this
 * much.
 */
const TEXT_BYTES_PER_LOOK = 32 * 1024 * 1024;
/** A script can catch "not enough memory" with pcall. This many times the limit ends the script. */
const MAX_EXCESS = 1.25;
/**
 * So does a script that catches the error this many times in a row, because each time costs a collection of the whole
 * heap.
 */
const MAX_FAILED_COLLECTIONS = 3;
/**
 * A script can always get this part of the limit for itself. And a collection must leave as much free, because
 * otherwise a script just below the limit would do nothing but collect garbage.
 */
const MARGIN_SHARE = 1 / 8;
/** Joined strings up to this length need no attention: their parts take nearly as much memory as the copy does. */
const MAX_UNCOUNTED_TEXT = 256;
/** Lists up to this length are within the stack that a nested call is assumed to need. */
const MAX_UNCOUNTED_VALUES = 16;
const VALUE_BYTES = 8;
/** V8 ends the process when an array grows beyond about twice this length. */
const MAX_ARRAY_LENGTH = 2 ** 26;

/** Thrown to end a script from outside. No Lua code can catch it. */
export const SCRIPT_ENDED = { toString: () => 'the script was ended' };

function always(): boolean {
  return true;
}

/** Counters of the running script. Each thread runs one at a time. */
export const run = {
  /** The steps until the next check of the clock. */
  steps: STEPS_PER_LOOK,
  /** The steps between two checks. They are fewer when the script has long texts. */
  stepsPerLook: STEPS_PER_LOOK,
  /** The number of nested calls. */
  depth: 0,
  /** The nested calls of the code that has resumed the running coroutine. `depth` has the coroutine's own. */
  below: 0,
  /** The number of nested functions that the library has called. */
  nested: 0,
  /** The number of calls of pcall and the like around the running code. */
  guards: 0,
  /** The function that the library has called last. */
  calledByLibrary: null as LuaFunction | null,
  /** Bytes that may be allocated until the heap is measured. */
  bytes: BYTES_PER_MEASUREMENT,
  /** True if `bytes` has been used up at least once. */
  hasMeasured: false,
  /** Returns false if the script must end. It is called about every 100 µs. */
  mayGoOn: always,
  /** The heap must stay below this many bytes. */
  maxHeapBytes: Number.POSITIVE_INFINITY,
  /** The lowest measurement of the heap during this script. What is above it is the script's own. */
  minHeapBytes: Number.POSITIVE_INFINITY,
  /** Collections in a row after which an allocation still did not fit. */
  failedCollections: 0,
  /**
   * Collects garbage. The engine sets it together with `maxHeapBytes`. It may stop as soon as `isEnough` returns true.
   */
  collectGarbage: (_isEnough: () => boolean): void => {},
  /** Bytes of joined strings that may still be left as references to their parts. */
  lazyBytes: 0,
  /** Values of long lists that may have been put on the stack since it was last measured. */
  spreadValues: 0,
  /** True while the script waits for the server. What is thrown there is not a Lua error: data may be half changed. */
  isInServer: false,
  /** `joinedText` stores a character here, so that V8 cannot leave out the read. */
  lastCharacter: 0,
};

/** Resets the counters. It is called before a script starts, and again after its end, then without `mayGoOn`. */
export function resetLimits(mayGoOn = always): void {
  run.mayGoOn = mayGoOn;
  run.steps = run.stepsPerLook = STEPS_PER_LOOK;
  run.bytes = BYTES_PER_MEASUREMENT;
  run.hasMeasured = false;
  run.failedCollections = 0;
  run.minHeapBytes = Number.POSITIVE_INFINITY;
  run.lazyBytes = 0;
  run.spreadValues = 0;
  run.isInServer = false;
  run.depth = 0;
  run.below = 0;
  run.nested = 0;
  run.guards = 0;
  // It holds the variables of the last script.
  run.calledByLibrary = null;
}

/** Stops the checks of the clock, so that the script cannot be ended from outside any more. */
export function stopLooking(): void {
  run.mayGoOn = always;
}

/** Counts steps of a library function: about one for each byte or element that it visits. */
export function spend(steps: number): void {
  if ((run.steps -= steps) < 0) look();
}

/** Throws SCRIPT_ENDED if the script must end. Compiled code calls this when its steps are used up. */
export function look(): void {
  run.steps = run.stepsPerLook;
  if (!run.mayGoOn()) throw SCRIPT_ENDED;
}

/** Throws "stack overflow". Compiled code calls this when its calls are nested too deeply. */
export function overflow(): never {
  // The function that has just begun does not count: its caller is on the line of the call.
  throw new LuaError('stack overflow', 2, 1);
}

/** So few nested calls take less than 3 MB of stack, not counting long lists of values. */
const SHALLOW = 250;
/** So many values take at most 4 MB of stack: a call can pass them through four functions. */
const MAX_SPREAD_VALUES = 128 * 1024;
/** These values take a quarter of a megabyte of stack when they are passed as arguments. A command needs less. */
const CAPACITY: readonly undefined[] = new Array(32_768).fill(undefined);
/**
 * This many times CAPACITY is enough for SHALLOW calls, MAX_SPREAD_VALUES and a command. A thread has four times as
 * much at its start.
 */
const AMPLE_CAPACITIES = 32;
const STEPS_PER_CAPACITY = 5000;

let capacitiesLeft = 0;

function takeCapacity(): void {
  run.steps -= STEPS_PER_CAPACITY;
  if (capacitiesLeft-- > 0) Reflect.apply(takeCapacity, undefined, CAPACITY);
}

/** Measures the stack by filling it. */
function hasCapacities(count: number): boolean {
  capacitiesLeft = count;
  try {
    takeCapacity();
    return true;
  } catch {
    return false;
  }
}

/**
 * Returns true if there is enough stack for a command of the server. An overflow inside of a command would leave data
 * half changed.
 */
export function hasCapacity(): boolean {
  if (run.depth + run.below > SHALLOW) return hasCapacities(1);
  if (run.spreadValues <= MAX_SPREAD_VALUES) return true;
  if (!hasCapacities(AMPLE_CAPACITIES)) return hasCapacities(1);
  run.spreadValues = 0;
  return true;
}

/** Counts a list of any length that is about to become arguments, results or elements of a table. Returns the list. */
export function counted(values: readonly LuaValue[]): readonly LuaValue[] {
  const { length } = values;
  if (length <= MAX_UNCOUNTED_VALUES) return values;
  checkArrayLength(length);
  spend(length >> 3);
  allocate(length * VALUE_BYTES);
  // A call of `look` may measure the stack, and the values are not on it yet.
  run.spreadValues += length;
  return values;
}

/** Throws "not enough memory" before an array becomes longer than V8 can bear. */
export function checkArrayLength(length: number): void {
  if (length > MAX_ARRAY_LENGTH) throw new LuaError('not enough memory', 0);
}

/** Counts bytes that a script has allocated, or is about to. */
export function allocate(bytes: number): void {
  if ((run.bytes -= bytes) < 0) measure(bytes);
}

/** Counts a string of `length` bytes before it is made, or only the `added` bytes that did not exist before. */
export function allocateText(length: number, added = length): void {
  if (length > constants.MAX_STRING_LENGTH) throw new LuaError('not enough memory', 0);
  recordText(length);
  allocate(added);
}

/**
 * Counts a string that was made with + or `repeat`, and returns it. V8 keeps such a string as references to its parts,
 * and copies them when it is first read. No measurement would see that memory coming, so beyond `run.lazyBytes` the
 * string is read at once.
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
 * Returns a copy of a short string, for what outlives a script: a part of a long string keeps all of that string alive.
 */
export function detachedText(text: string): string {
  return Buffer.from(text, 'latin1').toString('latin1');
}

/** Notes that the script has a text of this length. With long texts, the clock is checked after fewer steps. */
function recordText(length: number): void {
  if (length * run.stepsPerLook <= TEXT_BYTES_PER_LOOK) return;
  run.stepsPerLook = Math.floor(TEXT_BYTES_PER_LOOK / length);
  run.steps = Math.min(run.steps, run.stepsPerLook);
}

function measure(bytes: number): void {
  run.hasMeasured = true;
  run.bytes = BYTES_PER_MEASUREMENT;
  if (!isOverHeap(run.maxHeapBytes, bytes)) {
    run.failedCollections = 0;
    return;
  }
  if (bytes < run.maxHeapBytes) run.failedCollections++;
  // This makes sure that the next allocation is measured again.
  run.bytes = 0;
  throw new LuaError('not enough memory', 0);
}

/**
 * Returns true if the script must end because of its memory: it has caught "not enough memory", or takes memory that
 * nothing counts.
 */
export function isHeapFull(): boolean {
  return run.failedCollections >= MAX_FAILED_COLLECTIONS || isOverHeap(run.maxHeapBytes * MAX_EXCESS, 0);
}

/**
 * Returns true if `bytes` more would take the heap over `limit`. Garbage is collected before a script suffers from it.
 */
function isOverHeap(limit: number, bytes: number): boolean {
  const margin = limit * MARGIN_SHARE;
  const used = heapBytes();
  run.minHeapBytes = Math.min(run.minHeapBytes, used);
  // What other clients keep on the heap must not stop a script that needs little.
  if (used + bytes <= Math.max(limit, run.minHeapBytes + margin)) return false;
  const isEnough = (): boolean => {
    const left = heapBytes();
    run.minHeapBytes = Math.min(run.minHeapBytes, left);
    return left + bytes <= Math.max(limit - margin, run.minHeapBytes + margin / 2);
  };
  if (bytes < limit) run.collectGarbage(isEnough);
  // A collection takes long, so the next step checks the clock.
  run.steps = 0;
  return !isEnough();
}

/**
 * Returns the used part of this thread's heap, with garbage. Buffers do not count: they are mostly those of other
 * clients.
 */
export function heapBytes(): number {
  return getHeapStatistics().used_heap_size;
}
