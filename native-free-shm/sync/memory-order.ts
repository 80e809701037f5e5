/*
 * Memory ordering for plain (non-atomic) reads and writes of shared memory without a lock
 * (rule "plain accesses keep no order"). x86 preserves their order, except that a read may be reordered before an
 * earlier write. arm64 does not: a plain read may also happen after a later Atomics.load, or before an earlier
 * Atomics.store.
 *
 * The functions implement a seqlock. Its *version* is a word that is odd while the protected data is being modified.
 * There is one writer at a time.
 *
 *   writer   beginChange ──► plain writes ──► endChange
 *   reader   Atomics.load of the version ──► plain reads ──► isUnchanged? ── no ──► discard what was read
 *
 * Invariant 1: `beginChange` and `isUnchanged` are both read-modify-write operations on the version, so one
 *              synchronizes with the other. If the reader's operation comes first, all its reads happen before the
 *              writes. Otherwise the reader detects the change.
 * Invariant 2: a reader never changes the version's value and no thread waits for a reader, so a reader may be
 *              terminated at any point.
 */

/** Begins a seqlock write by making the version in words[index] odd. Call it before the plain writes. */
export function beginChange(words: Int32Array, index: number): void {
  Atomics.add(words, index, 1);
}

/** Completes a seqlock write by making the version even again. Call it after the plain writes. */
export function endChange(words: Int32Array, index: number): void {
  Atomics.add(words, index, 1);
}

/**
 * Validates a seqlock read: returns true if no write overlapped the plain reads since `version` was loaded. This
 * acquires the version's cache line exclusively, so a frequent reader should cache the data and re-read it only when
 * the version differs.
 */
export function isUnchanged(words: Int32Array, index: number, version: number): boolean {
  return (version & 1) === 0 && Atomics.compareExchange(words, index, version, version) === version;
}

const KEEPS_ORDER = process.arch === 'x64';
const ownWord = new Int32Array(new SharedArrayBuffer(4));

/**
 * Store-load fence: prevents subsequent plain reads from being reordered before the preceding atomic write, as the
 * pattern "register, then check again" requires. On x86 the atomic write is already a full fence. On arm64, an atomic
 * store followed by an atomic load acts as one.
 */
export function fenceAfterWrite(): void {
  if (KEEPS_ORDER) return;
  Atomics.store(ownWord, 0, 0);
  Atomics.load(ownWord, 0);
}

/**
 * Equivalent to Atomics.load, but valid only directly after an atomic write by this thread, and never for polling. On
 * x86 that write is a full fence, so a plain read suffices. This saves a call, because V8 does not inline Atomics.
 */
export function loadAfterWrite(words: Int32Array, index: number): number {
  return KEEPS_ORDER ? words[index] : Atomics.load(words, index);
}
