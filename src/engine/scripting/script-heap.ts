/** Limits the share of a thread's JavaScript heap that scripts may use, and triggers garbage collection for them. */
import { HEAP_SHARE } from '../../../native-free-shm/heap-budget.ts';
import { collectGarbage, collector } from '../../env/compiler.ts';
import { compiled } from '../../lua/compiler/compile.ts';
import { BYTES_PER_MEASUREMENT, heapBytes, run } from '../../lua/runtime/limits.ts';

/**
 * The fraction of the scripts' heap limit that libraries may retain between calls. Their variables have a lower limit
 * of their own, but it covers neither the stacks of coroutines nor what a library creates while it is loaded.
 */
const RETAINED_SHARE = 0.75;
/**
 * An estimate of the untracked allocations, such as closures, that a call can make before it first checks the clock.
 */
const UNCOUNTED_BYTES_PER_CALL = 256 * 1024;
/** The minimum amount of newly compiled code that justifies a garbage collection that also clears V8's code cache. */
const MIN_CACHED_CODE_LENGTH = 1024 * 1024;

/** The value of `compiled.codeLength` at the last garbage collection that cleared V8's code cache. */
let collectedCodeLength = 0;

/**
 * Runs increasingly expensive garbage collections until `isEnough` returns true. Only the last kind clears V8's cache
 * of compiled code.
 */
function collectUntil(isEnough: () => boolean): void {
  collector()({ type: 'minor' });
  if (isEnough()) return;
  collector()();
  if (isEnough() || compiled.codeLength - collectedCodeLength < MIN_CACHED_CODE_LENGTH) return;
  collectedCodeLength = compiled.codeLength;
  collectGarbage();
}

/**
 * Tracks the heap usage of a thread's scripts. The constructor sets the heap limit of the thread's Lua runtime, so a
 * thread needs only one instance.
 */
export class ScriptHeap {
  /** A script gets "not enough memory" when the heap would exceed this. */
  readonly maxBytes = Math.floor(HEAP_SHARE.scripts);
  private unmeasuredBytes = 0;
  private checkedCodeLength = 0;
  /** The heap bytes that remained when the libraries were last dropped. Dropping them again frees none of these. */
  private otherBytes = 0;

  constructor() {
    run.maxHeapBytes = this.maxBytes;
    run.collectGarbage = collectUntil;
  }

  /**
   * Records a function call that may have retained memory in its library's variables. `bytes` is an estimate, not an
   * upper bound. This is needed because short calls never measure the heap themselves.
   */
  recordCall(bytes: number): void {
    this.unmeasuredBytes += bytes + UNCOUNTED_BYTES_PER_CALL;
  }

  /**
   * Returns true if library functions retain too much memory. The heap is measured only if the calls since the last
   * measurement could have allocated enough to matter. Must not be called while a script runs.
   */
  isOverRetained(): boolean {
    if (this.unmeasuredBytes < BYTES_PER_MEASUREMENT) return false;
    this.unmeasuredBytes = 0;
    const usedBytes = heapBytes();
    this.otherBytes = Math.min(this.otherBytes, usedBytes);
    const { maxBytes, otherBytes } = this;
    const limit = Math.max(maxBytes * RETAINED_SHARE, otherBytes + maxBytes * (1 - RETAINED_SHARE));
    if (usedBytes <= limit) return false;
    const isEnough = (): boolean => heapBytes() <= limit - BYTES_PER_MEASUREMENT * 2;
    collectUntil(isEnough);
    return !isEnough();
  }

  /**
   * Triggers garbage collection if V8's code cache may be filling the heap. Call this before compiling: V8 caches the
   * code of dropped scripts until the heap is nearly full, and short scripts never measure the heap.
   */
  limitCachedCode(): void {
    if (compiled.codeLength - this.checkedCodeLength < MIN_CACHED_CODE_LENGTH * 4) return;
    this.checkedCodeLength = compiled.codeLength;
    if (heapBytes() > this.maxBytes) collectUntil(() => heapBytes() <= this.maxBytes * RETAINED_SHARE);
  }

  /** Frees the memory of libraries that have just been dropped. */
  collect(): void {
    collectUntil(() => false);
    this.otherBytes = heapBytes();
  }
}
