/*
 * Plain reads and writes of shared memory without a lock (rule "plain accesses keep no order"). x86 keeps their order,
 * except that a read may pass an earlier write. arm64 does not: there a plain read may also happen after a later
 * Atomics.load, and before an earlier Atomics.store.
 *
 * A *version* is a word that is odd while the data behind it changes. One thread at a time changes it.
 *
 *   writer   beginChange ──► plain writes ──► endChange
 *   reader   Atomics.load of the version ──► plain reads ──► isUnchanged? ── no ──► discard what was read
 *
 * Invariant 1: `beginChange` and `isUnchanged` both read *and write* the version, so one of them synchronizes with the
 *              other. If the reader's is first, all its reads happen before the writes. Otherwise it sees the change.
 * Invariant 2: a reader never alters the version and nobody waits for it, so it may be terminated anywhere.
 */

/** Makes the version in words[index] odd. The plain writes follow. */
export function beginChange(words: Int32Array, index: number): void {
  Atomics.add(words, index, 1);
}

/** Makes the version even again, after the plain writes. */
export function endChange(words: Int32Array, index: number): void {
  Atomics.add(words, index, 1);
}

/**
 * Returns true if the plain reads since `version` was loaded have seen no change, not even a part of one. It takes the
 * version's cache line, so a frequent reader keeps a copy of the data, and reads again only when the version differs.
 */
export function isUnchanged(words: Int32Array, index: number, version: number): boolean {
  return (version & 1) === 0 && Atomics.compareExchange(words, index, version, version) === version;
}

const KEEPS_ORDER = process.arch === 'x64';
const ownWord = new Int32Array(new SharedArrayBuffer(4));

/**
 * Keeps the plain reads that follow behind the atomic write before it, as "register, then check again" needs. On x86
 * the write itself does that. On arm64 nothing passes an atomic store that is followed by an atomic load.
 */
export function fenceAfterWrite(): void {
  if (KEEPS_ORDER) return;
  Atomics.store(ownWord, 0, 0);
  Atomics.load(ownWord, 0);
}

/**
 * Works like Atomics.load, but only directly after an atomic write of this thread, and never to poll. On x86 that write
 * is a full fence, so a plain read is enough. It saves a call, because V8 does not inline Atomics.
 */
export function loadAfterWrite(words: Int32Array, index: number): number {
  return KEEPS_ORDER ? words[index] : Atomics.load(words, index);
}
