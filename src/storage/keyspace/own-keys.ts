/**
 * The names of keys that the server itself creates: CLIENT ONCE sessions, key histories, and slot import markers. All
 * strings are latin1.
 */
import { CLOSE_BRACE, OPEN_BRACE, ZERO } from '../../resp/ascii.ts';
import { MAX_KEY_BYTES } from './entry.ts';
import { SLOTS, slotOf } from './slot.ts';

const SESSION_PREFIX = 'skein:once:';
/** The name prefix of the CLIENT ONCE sessions that the library creates for joined processes. */
export const JOINED_SESSION = 'joined-';
const INTERNAL_PREFIX = SESSION_PREFIX + JOINED_SESSION;
const MARKER_PREFIX = 'skein:slot-copy:';
const HISTORY_NAME = /^\{[^}]+\}:history(:|$)/;
const HASH_TAG = /^[^{]*\{([^}]+)\}/;

/**
 * Returns the key of a CLIENT ONCE session. A hash tag in `session` determines the slot. The user name is hex-encoded,
 * so that different pairs of session and user never yield the same key.
 */
export function sessionKey(session: string, user: string): Buffer {
  return Buffer.from(`${SESSION_PREFIX}${session}:${Buffer.from(user, 'latin1').toString('hex')}`, 'latin1');
}

/** Returns true if buf[start, end) has the prefix of a `sessionKey`. */
export function isSessionKey(buf: Uint8Array, start: number, end: number): boolean {
  return beginsWith(SESSION_PREFIX, buf, start, end);
}

/**
 * Returns true if buf[start, end) is the session key of a joined process. The application did not create such keys, so
 * commands that list or count keys omit them. In all other respects they are ordinary keys.
 */
export function isInternalKey(buf: Uint8Array, start: number, end: number): boolean {
  return beginsWith(INTERNAL_PREFIX, buf, start, end);
}

/**
 * Returns the marker key of a slot that is being imported. While it exists, the other keys of the slot are only a copy.
 */
export function markerKey(slot: number): Buffer {
  return Buffer.from(`${MARKER_PREFIX}{${numberInSlot(slot)}}`, 'latin1');
}

/** Returns true if buf[start, end) has the prefix of a `markerKey`. */
export function isMarkerKey(buf: Uint8Array, start: number, end: number): boolean {
  return beginsWith(MARKER_PREFIX, buf, start, end);
}

function beginsWith(prefix: string, buf: Uint8Array, start: number, end: number): boolean {
  if (end - start < prefix.length) return false;
  for (let i = 0; i < prefix.length; i++) if (buf[start + i] !== prefix.charCodeAt(i)) return false;
  return true;
}

/** Returns the name of the stream with the earlier values of a key. It is in the slot of the key. */
export function historyKey(buf: Buffer, start: number, end: number): Buffer {
  const key = buf.toString('latin1', start, end);
  if (key !== '' && !key.includes('}')) return Buffer.from(`{${key}}:history`, 'latin1');
  const tag = HASH_TAG.exec(key)?.[1] ?? numberInSlot(slotOf(buf, start, end));
  return Buffer.from(`{${tag}}:history:${key}`, 'latin1');
}

/** Reverses `historyKey`. Returns null if `name` is not the name of a history. */
export function keyOfHistory(name: string): string | null {
  const match = HISTORY_NAME.exec(name);
  if (match === null) return null;
  const key = match[1] === '' ? name.slice(1, name.indexOf('}')) : name.slice(match[0].length);
  return historyKey(Buffer.from(key, 'latin1'), 0, key.length).toString('latin1') === name ? key : null;
}

/**
 * A fast pre-check for `isHistoryKey` that allocates no string. Returns true for every history key, and false for
 * nearly all other keys.
 */
export function mayBeHistoryKey(buf: Buffer, start: number, end: number): boolean {
  if (buf[start] !== OPEN_BRACE || end - start > MAX_KEY_BYTES) return false;
  let at = start;
  while (at < end && buf[at] !== CLOSE_BRACE) at++;
  return beginsWith('}:history', buf, at, end);
}

/** Returns true if buf[start, end) has the form of a `historyKey`. */
export function isHistoryKey(buf: Buffer, start: number, end: number): boolean {
  return mayBeHistoryKey(buf, start, end) && HISTORY_NAME.test(buf.toString('latin1', start, end));
}

/**
 * For each slot, the lowest positive integer whose decimal form hashes to that slot, or 0 if it has not been computed
 * yet.
 */
let numbers: Int32Array | null = null;
let lastNumber = 0;
const digits = Buffer.alloc(8);

/** Returns an integer whose decimal form, used as a hash tag, maps a key to this slot. */
export function numberInSlot(slot: number): number {
  numbers ??= new Int32Array(SLOTS);
  while (numbers[slot] === 0) {
    let start = digits.length;
    for (let rest = ++lastNumber; rest > 0; rest = Math.floor(rest / 10)) digits[--start] = ZERO + (rest % 10);
    numbers[slotOf(digits, start, digits.length)] ||= lastNumber;
  }
  return numbers[slot];
}
