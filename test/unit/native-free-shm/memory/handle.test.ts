/** The arithmetic of handles, and their type. `npm run types` fails if a line that expects an error has none. */
import { expect, expectTypeOf, test } from 'vitest';
import type { Handle, HandleField, WordIn } from '../../../../native-free-shm/memory/handle.ts';
import {
  byteIndex,
  doubleIndex,
  pageHandle,
  pageOf,
  segmentOf,
  wordIndex,
} from '../../../../native-free-shm/memory/handle.ts';

test('a handle in the last segment is negative, and still yields its segment, page and indexes', () => {
  const handle = ((63 << 26) | 0x305) as Handle;
  expect(handle).toBeLessThan(0);
  expect(segmentOf(handle)).toBe(63);
  expect([byteIndex(handle), wordIndex(handle), doubleIndex(handle)]).toEqual([0x3050, 0x3050 / 4, 0x3050 / 8]);
  expect(pageHandle(pageOf(handle))).toBe(handle - 5);
});

test('the type checker accepts 0 as a handle, but no other plain number', () => {
  const handle = pageHandle(1);
  segmentOf(0);
  // @ts-expect-error A literal is not a handle.
  segmentOf(1);
  // @ts-expect-error An offset is not a handle.
  segmentOf(byteIndex(handle));
  // @ts-expect-error The result of arithmetic on a handle is not a handle.
  segmentOf(handle + 1);
  expectTypeOf<WordIn<HandleField>>().toEqualTypeOf<Handle>();
  expectTypeOf<WordIn<number>>().toEqualTypeOf<number>();
});
