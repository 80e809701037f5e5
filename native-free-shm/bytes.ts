/**
 * Small copies and comparisons between Buffers in shared or private memory.
 *
 * On Node 24 (bench/micro/micro-table.ts) Buffer.copy and Buffer.compare cost about 40 and 110 ns for any length, an
 * unrolled loop 0.8 ns per byte. Creating a view or subarray costs 20 to 48 ns, so these functions create none.
 */
import { isArrayBuffer } from 'node:util/types';
import { newPooledBuffer } from './available-memory.ts';

/**
 * Size above which a private buffer is assumed to contain a single request or reply. A cached view must not keep such a
 * buffer alive.
 */
export const LONG_BUFFER_BYTES = 2 ** 20;
const NO_VIEW: DataView = new DataView(new ArrayBuffer(0));
/** This thread's view caches that have cached a long private buffer since the last `forgetLongViews`. */
const withLongViews = new Set<LastView>();
/**
 * Size limit of `withLongViews`, which would otherwise grow without bound in threads that never call `forgetLongViews`.
 */
const MAX_WITH_LONG_VIEWS = 1024;

/** Clears the view caches that may refer to a long private buffer, so that the buffer can be garbage collected. */
export function forgetLongViews(): void {
  for (const cache of withLongViews) cache.forget();
  withLongViews.clear();
}

/**
 * The number of views per cache. A script alternates between several buffers: its arguments, formatted numbers and the
 * shard's memory.
 */
const KEPT_VIEWS = 4;

/**
 * Caches the DataViews of the last few buffers, for example of those that contain keys and values. Creating a new view
 * for each key would cost more than using the view saves.
 */
export class LastView {
  private bytes: Uint8Array | null = null;
  private view: DataView = NO_VIEW;
  private readonly keptBytes: (Uint8Array | null)[] = new Array(KEPT_VIEWS).fill(null);
  private readonly keptViews: DataView[] = new Array(KEPT_VIEWS).fill(NO_VIEW);
  private oldest = 0;

  of(bytes: Uint8Array): DataView {
    return bytes === this.bytes ? this.view : this.switchTo(bytes);
  }

  forget(): void {
    this.bytes = null;
    this.view = NO_VIEW;
    this.keptBytes.fill(null);
    this.keptViews.fill(NO_VIEW);
  }

  private newView({ buffer, byteOffset, byteLength }: Uint8Array): DataView {
    if (byteLength > LONG_BUFFER_BYTES && isArrayBuffer(buffer)) {
      if (withLongViews.size === MAX_WITH_LONG_VIEWS) forgetLongViews();
      withLongViews.add(this);
    }
    return new DataView(buffer, byteOffset, byteLength);
  }

  private switchTo(bytes: Uint8Array): DataView {
    const { keptBytes, keptViews } = this;
    let at = 0;
    while (at < KEPT_VIEWS && keptBytes[at] !== bytes) at++;
    if (at === KEPT_VIEWS) {
      at = this.oldest;
      this.oldest = (at + 1) % KEPT_VIEWS;
      keptViews[at] = this.newView(bytes);
      keptBytes[at] = bytes;
    }
    this.bytes = bytes;
    return (this.view = keptViews[at]);
  }
}

/** `copyByView` copies byte by byte below MIN_VIEW_COPY bytes. Above MAX_VIEW_COPY, callers use Buffer.copy. */
const MIN_VIEW_COPY = 8;
export const MAX_VIEW_COPY = 256;

/** Copies up to MAX_VIEW_COPY bytes, eight at a time. The final 8-byte word may overlap the previous word. */
export function copyByView(dst: DataView, dstStart: number, src: DataView, srcStart: number, length: number): void {
  if (length < MIN_VIEW_COPY) {
    for (let i = 0; i < length; i++) dst.setUint8(dstStart + i, src.getUint8(srcStart + i));
    return;
  }
  const last = length - 8;
  for (let i = 0; i < last; i += 8) dst.setBigInt64(dstStart + i, src.getBigInt64(srcStart + i, true), true);
  dst.setBigInt64(dstStart + last, src.getBigInt64(srcStart + last, true), true);
}

/** Works like `equalBytes` for up to MAX_VIEW_COPY bytes, four at a time. */
export function equalByView(a: DataView, aStart: number, b: DataView, bStart: number, length: number): boolean {
  let i = 0;
  for (; i + 4 <= length; i += 4) if (a.getInt32(aStart + i, true) !== b.getInt32(bStart + i, true)) return false;
  for (; i < length; i++) if (a.getUint8(aStart + i) !== b.getUint8(bStart + i)) return false;
  return true;
}

const COPY_LOOP_LIMIT = 48;
const COMPARE_LOOP_LIMIT = 128;

/** Up to this length, a loop is faster than calling Buffer.copy. Such short moves are mostly a list's end marker. */
const MOVE_LOOP_LIMIT = 16;
/** Up to this length, one direct Buffer.copy is faster than two copies through the bounce buffer. */
const MOVE_DIRECT_LIMIT = 256;
const BOUNCE_BYTES = 16 * 1024;
let bounce: Buffer | undefined;

/**
 * Moves buf[start, end) to offset `to`, like memmove: the ranges may overlap. Within shared memory, V8 copies byte by
 * byte unless both ranges have the same alignment, so medium-sized ranges go through a private bounce buffer, which is
 * much faster. With one Buffer.copy for every length, ZADD into a listpack of 100 members took 1.13 times the CPU time.
 */
export function moveWithin(buf: Buffer, to: number, start: number, end: number): void {
  const length = end - start;
  if (length <= MOVE_LOOP_LIMIT) {
    if (to < start) while (start < end) buf[to++] = buf[start++];
    else for (let i = length - 1; i >= 0; i--) buf[to + i] = buf[start + i];
  } else if (length <= MOVE_DIRECT_LIMIT || length > BOUNCE_BYTES) {
    buf.copy(buf, to, start, end);
  } else {
    bounce ??= Buffer.allocUnsafeSlow(BOUNCE_BYTES);
    buf.copy(bounce, 0, start, end);
    bounce.copy(buf, to, 0, length);
  }
}

/** Copies `length` bytes from `src` to `dst`. Ranges of the same buffer must not overlap. */
export function copyInto(dst: Buffer, dstStart: number, src: Buffer, srcStart: number, length: number): void {
  if (length > COPY_LOOP_LIMIT) {
    src.copy(dst, dstStart, srcStart, srcStart + length);
    return;
  }
  let i = 0;
  for (; i + 8 <= length; i += 8) {
    const to = dstStart + i;
    const from = srcStart + i;
    dst[to] = src[from];
    dst[to + 1] = src[from + 1];
    dst[to + 2] = src[from + 2];
    dst[to + 3] = src[from + 3];
    dst[to + 4] = src[from + 4];
    dst[to + 5] = src[from + 5];
    dst[to + 6] = src[from + 6];
    dst[to + 7] = src[from + 7];
  }
  for (; i < length; i++) dst[dstStart + i] = src[srcStart + i];
}

/**
 * Returns a copy of buf[start, end) without creating the view that `Buffer.from` would need. Throws a RangeError if
 * there is not enough memory.
 */
export function copyOf(buf: Buffer, start: number, end: number): Buffer {
  const copy = newPooledBuffer(end - start);
  copyInto(copy, 0, buf, start, end - start);
  return copy;
}

/** Returns true if the `length` bytes of `a` from `aStart` equal those of `b` from `bStart`. */
export function equalBytes(a: Buffer, aStart: number, b: Buffer, bStart: number, length: number): boolean {
  if (length > COMPARE_LOOP_LIMIT) return a.compare(b, bStart, bStart + length, aStart, aStart + length) === 0;
  let i = 0;
  for (; i + 4 <= length; i += 4) {
    const x = aStart + i;
    const y = bStart + i;
    if (((a[x] ^ b[y]) | (a[x + 1] ^ b[y + 1]) | (a[x + 2] ^ b[y + 2]) | (a[x + 3] ^ b[y + 3])) !== 0) return false;
  }
  for (; i < length; i++) if (a[aStart + i] !== b[bStart + i]) return false;
  return true;
}
