/**
 * Determines how much more memory the OS would grant this process. Allocations fail on Linux under `ulimit` or with
 * strict overcommit accounting, and on Windows at the commit limit (RAM plus page file). Other systems always
 * overcommit.
 */

import { readFileSync } from 'node:fs';
import { performance } from 'node:perf_hooks';
import { SHM_THRESHOLDS } from './thresholds.ts';

const MIB = 2 ** 20;
/** Address space that Node.js itself uses with two workers, the journal thread and the snapshot thread. */
const RUNTIME_ADDRESS_BYTES = 2816 * MIB;
const MIN_OWN_ADDRESS_BYTES = 256 * MIB;
/** Minimum capacity of a table: enough for the pages that an arena sets aside. */
const MIN_TABLE_BYTES = 8 * MIB;
/**
 * Memory that is kept available for the JavaScript heap and small buffers, because V8 aborts the process if its heap
 * cannot grow.
 */
export const HEAP_HEADROOM_BYTES = 64 * MIB;
/**
 * After a failed commit, further attempts on the same buffer fail immediately for this long. Each attempt costs system
 * calls, and every command might trigger one.
 */
const COMMIT_RETRY_MS = 100;

const refusedAtMs = new WeakMap<SharedArrayBuffer, number>();
let addressLimit: number | undefined;

/** The two ways in which the OS is asked for memory that it may refuse. A simulation replaces these functions. */
export const systemMemory = {
  /**
   * Returns true if the OS would grant private buffers of `bytes` in total. `isAhead` means that they are allocated
   * later, and perhaps in parts.
   */
  hasBuffers(bytes: number, _isAhead: boolean): boolean {
    const neededBytes = bytes + HEAP_HEADROOM_BYTES;
    return canCommit(neededBytes) && neededBytes <= freeAddressBytes();
  },

  /** Grows a shared buffer to `bytes`. See `commitBytes`. */
  grow(buffer: SharedArrayBuffer, bytes: number, headroomBytes: number): boolean {
    if (performance.now() < (refusedAtMs.get(buffer) ?? Number.NEGATIVE_INFINITY) + COMMIT_RETRY_MS) return false;
    if (headroomBytes === 0 || canCommit(bytes - buffer.byteLength + headroomBytes))
      tryAllocate(() => buffer.grow(bytes));
    // Check the length instead of the result: `grow` also fails if another thread has already grown the buffer further.
    if (buffer.byteLength >= bytes) return true;
    refusedAtMs.set(buffer, performance.now());
    return false;
  },
};

/**
 * Returns how many bytes of a `ulimit -v` limit remain for shared memory and additional threads after Node.js's own
 * needs.
 */
export function ownAddressBytes(limitBytes: number): number {
  return Math.max(limitBytes - RUNTIME_ADDRESS_BYTES, MIN_OWN_ADDRESS_BYTES);
}

/**
 * Returns the address space to reserve for each of `count` growable tables: `wantedBytes`, or a smaller power of two if
 * `ulimit -v` requires it.
 */
export function tableCapacity(wantedBytes: number, count = 1): number {
  addressLimit ??= processLimit('address space');
  const bytes = 2 ** Math.floor(Math.log2(ownAddressBytes(addressLimit) / 32 / count));
  return Math.min(wantedBytes, Math.max(bytes, MIN_TABLE_BYTES));
}

/** Returns true if the OS would currently commit `bytes` more. The check makes no page resident. */
function canCommit(bytes: number): boolean {
  return process.platform === 'win32' ? tryToCommit(bytes) : bytes <= committableBytes();
}

/**
 * Allocates an uninitialized thread-private buffer whose length is controlled by a client. Throws a RangeError if there
 * is not enough memory. The check comes first, because Node.js terminates a worker thread in which an allocation fails.
 */
export function newBuffer(bytes: number): Buffer<ArrayBuffer> {
  requireMemory(bytes);
  return Buffer.allocUnsafeSlow(bytes);
}

/** Like `newBuffer`, but allocates small buffers from Node.js's buffer pool, as `Buffer.allocUnsafe` does. */
export function newPooledBuffer(bytes: number): Buffer<ArrayBuffer> {
  requireMemory(bytes);
  return Buffer.allocUnsafe(bytes);
}

/** Returns a typed array of `length` zeros. Throws like `newBuffer`. */
export function newArray<T>(type: { new (length: number): T; BYTES_PER_ELEMENT: number }, length: number): T {
  requireMemory(length * type.BYTES_PER_ELEMENT);
  return new type(length);
}

/** Works like `Buffer.concat`. Throws like `newBuffer`. */
export function joinBuffers(parts: readonly Uint8Array[], totalBytes?: number): Buffer<ArrayBuffer> {
  requireMemory(totalBytes ?? parts.reduce((sum, part) => sum + part.length, 0));
  return Buffer.concat(parts, totalBytes);
}

/**
 * Throws the same RangeError as a failed allocation unless `bytes` more can be allocated. Sizes below 8 MiB are not
 * checked.
 */
export function requireMemory(bytes: number): void {
  if (bytes >= SHM_THRESHOLDS.checkedBufferBytes && !systemMemory.hasBuffers(bytes, false))
    throw new RangeError('Array buffer allocation failed');
}

/**
 * Like `requireMemory`, for a growing list of buffers that are too small to be checked individually. Checks once per 8
 * MiB of growth. `heldBytes` is the list's current size.
 */
export function requireMemoryToGrow(heldBytes: number, addedBytes: number): void {
  const stepBytes = SHM_THRESHOLDS.checkedBufferBytes;
  if ((heldBytes % stepBytes) + addedBytes >= stepBytes) requireMemory(Math.max(addedBytes, stepBytes));
}

/**
 * Returns true if this thread can currently allocate buffers totalling `bytes`. Nothing is reserved, so a later
 * allocation may still fail.
 */
export function canAllocateBuffers(bytes: number): boolean {
  return bytes < SHM_THRESHOLDS.checkedBufferBytes || systemMemory.hasBuffers(bytes, true);
}

/**
 * Returns how many more bytes Linux would commit under `ulimit -d` and strict overcommit accounting. Returns Infinity
 * if there is no limit, and on other systems.
 */
export function committableBytes(): number {
  const underLimit = bytesBelowLimit('data size', 'VmData');
  if (!procText('sys/vm/overcommit_memory').startsWith('2')) return underLimit;
  const text = procText('meminfo');
  if (text === '') return underLimit;
  return Math.min(underLimit, bytesIn(text, 'CommitLimit') - bytesIn(text, 'Committed_AS') - reservedBytes());
}

/**
 * Returns the part of CommitLimit that strict overcommit accounting withholds from this process: a reserve for root,
 * and a reserve for other processes of up to 1/32 of this one's size (the kernel's
 * Documentation/admin-guide/sysctl/vm.rst).
 */
function reservedBytes(): number {
  const reserve = (name: string): number => Number(procText(`sys/vm/${name}_reserve_kbytes`)) * 1024;
  return reserve('admin') + Math.min(reserve('user'), bytesIn(procText('self/status'), 'VmSize') / 32);
}

/** Returns the bytes of address space that are left under `ulimit -v`, or Infinity. */
export function freeAddressBytes(): number {
  return bytesBelowLimit('address space', 'VmSize');
}

/** Returns a soft limit by its name in /proc/self/limits, or Infinity. */
export function processLimit(name: string): number {
  return Number(new RegExp(`^Max ${name} +(\\d+)`, 'm').exec(procText('self/limits'))?.[1] ?? Infinity);
}

function bytesBelowLimit(limitName: string, field: string): number {
  const limit = processLimit(limitName);
  return limit === Infinity ? limit : limit - bytesIn(procText('self/status'), field);
}

function bytesIn(text: string, field: string): number {
  return Number(new RegExp(`^${field}: *\\t* *(\\d+) kB`, 'm').exec(text)?.[1] ?? 0) * 1024;
}

function procText(path: string): string {
  try {
    // Read as UTF-8: with any other encoding Node.js allocates 16 KiB of buffers per file, just when memory may be low.
    return readFileSync(`/proc/${path}`, 'utf8');
  } catch {
    // /proc exists only on Linux. Without it no limit is detected, and the OS itself fails an allocation that it cannot
    // satisfy.
    return '';
  }
}

/**
 * Tests whether `bytes` can be committed by committing and freeing them. This triggers a garbage collection, so it is
 * used only where the limit cannot be queried.
 */
function tryToCommit(bytes: number): boolean {
  return tryAllocate(() => {
    const trial = new ArrayBuffer(0, { maxByteLength: bytes });
    trial.resize(bytes);
    // Detaching frees the buffer immediately. Shrinking it with `resize` would write zeros to all its pages.
    trial.transferToFixedLength(0);
  });
}

/** Runs `allocate`. Returns false if it throws a RangeError (out of memory), and rethrows any other error. */
export function tryAllocate(allocate: () => void): boolean {
  try {
    allocate();
    return true;
  } catch (error) {
    if ((error as Error).name === 'RangeError') return false;
    throw error;
  }
}
