/** The share of a thread's JavaScript heap that scripts may use, and the collection of their garbage. */
import { HEAP_SHARE } from '../../../native-free-shm/heap-budget.ts';
import { collectGarbage, collector } from '../../env/compiler.ts';
import { compiled } from '../../lua/compiler/compile.ts';
import { BYTES_PER_MEASUREMENT, heapBytes, run } from '../../lua/runtime/limits.ts';

/** What functions keep between their calls may fill this part of the scripts' share. */
const RETAINED_SHARE = 0.75;
/** A call can allocate about this much that nothing counts, such as closures, before it first checks the clock. */
const UNCOUNTED_BYTES_PER_CALL = 256 * 1024;
/** Less code in V8's cache is not worth a thorough collection. */
const MIN_CACHED_CODE_LENGTH = 1024 * 1024;

/** `compiled.codeLength` at the last thorough collection. */
let collectedCodeLength = 0;

/** Tries the cheap kinds of collection first. Only the last one empties V8's cache of compiled code. */
function collectUntil(isEnough: () => boolean): void {
  collector()({ type: 'minor' });
  if (isEnough()) return;
  collector()();
  if (isEnough() || compiled.codeLength - collectedCodeLength < MIN_CACHED_CODE_LENGTH) return;
  collectedCodeLength = compiled.codeLength;
  collectGarbage();
}

/** The constructor sets the heap limit of the thread's Lua runtime, so a thread needs only one object. */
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
   * Notes a call that may have left `bytes` in the variables of its library. Short calls never measure the heap
   * themselves.
   */
  recordCall(bytes: number): void {
    this.unmeasuredBytes += bytes + UNCOUNTED_BYTES_PER_CALL;
  }

  /**
   * Returns true if the calls so far keep too much memory. Measures it only if they may have allocated enough for that.
   * It must not be called while a script runs.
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
   * Collects V8's cached code if it fills the heap. Call this before compiling: V8 keeps the code of dropped scripts in
   * its cache until the heap is nearly full, and short scripts never measure the heap.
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
