/**
 * How much more memory the system would give this process. Linux refuses under `ulimit` and with strict accounting, and
 * Windows when memory and page file are promised away. Other systems grant everything.
 */
import { readFileSync } from 'node:fs';

const MIB = 2 ** 20;
/** The address space of Node.js with two workers, the journal thread and the one that saves. */
const RUNTIME_ADDRESS_BYTES = 2816 * MIB;
const MIN_OWN_ADDRESS_BYTES = 256 * MIB;
/** It holds what an arena sets aside. */
const MIN_TABLE_BYTES = 8 * MIB;
/** Asking takes little time beside filling a buffer of this length. */
const MIN_ASKED_BYTES = 8 * MIB;
/** V8 ends the process if its heap cannot grow. This much stays free for the heap and for short buffers. */
export const HEAP_ROOM_BYTES = 64 * MIB;

let addressLimit: number | undefined;

/** Returns the part of a limit of `ulimit -v` that shared memory and further threads have. */
export function ownAddressBytes(limitBytes: number): number {
  return Math.max(limitBytes - RUNTIME_ADDRESS_BYTES, MIN_OWN_ADDRESS_BYTES);
}

/**
 * Returns the address space for each of `count` tables that are rarely full: `wantedBytes`, or under `ulimit -v`
 * perhaps a smaller power of two.
 */
export function tableCapacity(wantedBytes: number, count = 1): number {
  addressLimit ??= processLimit('address space');
  const bytes = 2 ** Math.floor(Math.log2(ownAddressBytes(addressLimit) / 32 / count));
  return Math.min(wantedBytes, Math.max(bytes, MIN_TABLE_BYTES));
}

/** Returns true if the system would commit `bytes` more now. No page becomes resident for the answer. */
export function canCommit(bytes: number): boolean {
  return process.platform === 'win32' ? tryToCommit(bytes) : bytes <= commitRoom();
}

/**
 * Returns a buffer of this thread with undefined contents, for a length that a client chooses. Throws a RangeError if
 * the system has no room for it. That must be found out first: Node.js ends a worker in which an allocation fails.
 */
export function newBuffer(bytes: number): Buffer<ArrayBuffer> {
  requireRoom(bytes);
  return Buffer.allocUnsafeSlow(bytes);
}

/** Works like `newBuffer`, but takes a short buffer from the pool of Node.js, as `Buffer.allocUnsafe` does. */
export function newPooledBuffer(bytes: number): Buffer<ArrayBuffer> {
  requireRoom(bytes);
  return Buffer.allocUnsafe(bytes);
}

/** Returns a typed array of `length` zeros. Throws like `newBuffer`. */
export function newArray<T>(type: { new (length: number): T; BYTES_PER_ELEMENT: number }, length: number): T {
  requireRoom(length * type.BYTES_PER_ELEMENT);
  return new type(length);
}

/** Works like `Buffer.concat`. Throws like `newBuffer`. */
export function joinBuffers(parts: readonly Uint8Array[], totalBytes?: number): Buffer<ArrayBuffer> {
  requireRoom(totalBytes ?? parts.reduce((sum, part) => sum + part.length, 0));
  return Buffer.concat(parts, totalBytes);
}

/** Throws the RangeError of a failed allocation unless the system has room for `bytes` more. */
export function requireRoom(bytes: number): void {
  if (bytes >= MIN_ASKED_BYTES && !hasRoomForBuffers(bytes)) throw new RangeError('Array buffer allocation failed');
}

/** Works like `requireRoom` for a list of buffers that are too short to be checked singly. It asks once per 8 MiB. */
export function requireRoomToGrow(heldBytes: number, addedBytes: number): void {
  if ((heldBytes % MIN_ASKED_BYTES) + addedBytes >= MIN_ASKED_BYTES) requireRoom(Math.max(addedBytes, MIN_ASKED_BYTES));
}

/** Returns true if this thread may allocate buffers of `bytes` in all now. It promises nothing for later. */
export function hasRoomForBuffers(bytes: number): boolean {
  const neededBytes = bytes + HEAP_ROOM_BYTES;
  return bytes < MIN_ASKED_BYTES || (canCommit(neededBytes) && neededBytes <= addressRoom());
}

/** Returns the bytes that Linux would still commit, or Infinity if it has no limit or this is another system. */
export function commitRoom(): number {
  const underLimit = roomUnder('data size', 'VmData');
  if (!procText('sys/vm/overcommit_memory').startsWith('2')) return underLimit;
  const text = procText('meminfo');
  return text === '' ? underLimit : Math.min(underLimit, bytesIn(text, 'CommitLimit') - bytesIn(text, 'Committed_AS'));
}

/** Returns the bytes of address space that are left under `ulimit -v`, or Infinity. */
export function addressRoom(): number {
  return roomUnder('address space', 'VmSize');
}

/** Returns a soft limit by its name in /proc/self/limits, or Infinity. */
export function processLimit(name: string): number {
  return Number(new RegExp(`^Max ${name} +(\\d+)`, 'm').exec(procText('self/limits'))?.[1] ?? Infinity);
}

function roomUnder(limitName: string, field: string): number {
  const limit = processLimit(limitName);
  return limit === Infinity ? limit : limit - bytesIn(procText('self/status'), field);
}

function bytesIn(text: string, field: string): number {
  return Number(new RegExp(`^${field}: *\\t* *(\\d+) kB`, 'm').exec(text)?.[1] ?? 0) * 1024;
}

function procText(path: string): string {
  try {
    // With any other encoding Node.js allocates 16 KiB of buffers per file, just when memory may be short.
    return readFileSync(`/proc/${path}`, 'utf8');
  } catch {
    // Only Linux has these files. Without them the system itself still refuses what it does not have.
    return '';
  }
}

/** Commits `bytes` for a moment. V8 then collects garbage, so this is only for a system that cannot be asked. */
function tryToCommit(bytes: number): boolean {
  return isGranted(() => {
    const trial = new ArrayBuffer(0, { maxByteLength: bytes });
    trial.resize(bytes);
    // This frees it at once. Shrinking would write zeros to all its pages.
    trial.transferToFixedLength(0);
  });
}

/** Runs an allocation, and returns false if the system has refused it. */
export function isGranted(allocate: () => void): boolean {
  try {
    allocate();
    return true;
  } catch (error) {
    if ((error as Error).name === 'RangeError') return false;
    throw error;
  }
}
