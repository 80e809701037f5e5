import * as fc from 'fast-check';
import { describe, expect, it } from 'vitest';
import {
  copyInto,
  copyOf,
  equalBytes,
  equalByView,
  forgetLongViews,
  LastView,
  LONG_BUFFER_BYTES,
  moveWithin,
} from '../../../native-free-shm/bytes.ts';

const place = fc.integer({ min: 0, max: 20 });

describe('bytes', () => {
  it('copies exactly the requested bytes between shared and private buffers', async () => {
    await fc.assert(
      fc.property(fc.uint8Array({ maxLength: 400 }), place, place, fc.boolean(), (bytes, from, to, shared) => {
        const capacity = bytes.length + 40;
        const src = shared ? Buffer.from(new SharedArrayBuffer(capacity)) : Buffer.alloc(capacity);
        const dst = shared ? Buffer.alloc(capacity, 0xaa) : Buffer.from(new SharedArrayBuffer(capacity)).fill(0xaa);
        src.set(bytes, from);
        copyInto(dst, to, src, from, bytes.length);
        const expected = Buffer.alloc(capacity, 0xaa);
        expected.set(bytes, to);
        expect(dst.equals(expected)).toBe(true);
        const copy = copyOf(src, from, from + bytes.length);
        src.fill(0xbb);
        expect(copy.equals(bytes)).toBe(true);
      }),
      { numRuns: 200 },
    );
  });

  it('moves overlapping ranges like copyWithin', async () => {
    const length = fc.constantFrom(0, 1, 16, 17, 256, 257, 16_384, 16_385);
    await fc.assert(
      fc.property(length, place, place, (bytes, start, to) => {
        const expected = Buffer.from(Array.from({ length: bytes + 40 }, (_, i) => i % 251));
        const shared = Buffer.from(new SharedArrayBuffer(expected.length)).fill(expected);
        moveWithin(shared, to, start, start + bytes);
        expect(shared.equals(expected.copyWithin(to, start, start + bytes))).toBe(true);
      }),
    );
  });

  it('detects every differing byte, and ignores bytes outside the range', async () => {
    await fc.assert(
      fc.property(
        fc.uint8Array({ minLength: 1, maxLength: 300 }),
        place,
        place,
        fc.nat(),
        (bytes, aStart, bStart, flip) => {
          const a = Buffer.alloc(bytes.length + 40, 1);
          const b = Buffer.alloc(bytes.length + 40, 2);
          a.set(bytes, aStart);
          b.set(bytes, bStart);
          const [aView, bView] = [new DataView(a.buffer), new DataView(b.buffer)];
          expect(equalBytes(a, aStart, b, bStart, bytes.length)).toBe(true);
          expect(equalByView(aView, aStart, bView, bStart, bytes.length)).toBe(true);
          b[bStart + (flip % bytes.length)] ^= 1 << (flip & 7);
          expect(equalBytes(a, aStart, b, bStart, bytes.length)).toBe(false);
          expect(equalByView(aView, aStart, bView, bStart, bytes.length)).toBe(false);
          expect(equalBytes(a, aStart, b, bStart, 0)).toBe(true);
        },
      ),
      { numRuns: 200 },
    );
  });
});

describe('LastView', () => {
  const buffers = Array.from({ length: 7 }, (_, i) => Buffer.alloc(8, i));

  it('returns a view of the buffer that is asked for, in any order', async () => {
    await fc.assert(
      fc.property(fc.array(fc.nat(buffers.length - 1), { maxLength: 50 }), (order) => {
        const views = new LastView();
        expect(order.map((i) => views.of(buffers[i]).getUint8(0))).toEqual(order);
      }),
    );
  });

  it('reuses its cached views when four buffers are used alternately', () => {
    const views = new LastView();
    const made = buffers.slice(0, 4).map((buffer) => views.of(buffer));
    for (const [i, view] of made.entries()) expect(views.of(buffers[i])).toBe(view);
  });

  it('forgetLongViews drops the cached view of a long buffer that was not used last', () => {
    const views = new LastView();
    const long = Buffer.alloc(LONG_BUFFER_BYTES + 1);
    const view = views.of(long);
    views.of(buffers[0]);
    forgetLongViews();
    expect(views.of(long)).not.toBe(view);
  });
});
