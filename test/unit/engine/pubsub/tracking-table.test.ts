import * as fc from 'fast-check';
import { describe, expect, test } from 'vitest';
import { createTrackingTable, TrackingTable } from '../../../../src/engine/pubsub/tracking-table.ts';

/** These hashes share few home slots, so that probe sequences form and wrap around the end of the table. */
const hashes = fc.constantFrom(-1, -2, -3, 0, 1, 2, 2 ** 21, 2 ** 21 + 1, -(2 ** 21) - 1, 2 ** 22 - 1, 5);

describe('the table of tracked keys', () => {
  test('behaves like a set of hashes under register, take and evict', async () => {
    const step = fc.oneof(
      fc.record({ kind: fc.constantFrom('register', 'take'), hash: hashes }),
      fc.constant({ kind: 'evict', hash: 0 }),
    );
    await fc.assert(
      fc.property(fc.array(step, { maxLength: 60 }), (steps) => {
        const table = new TrackingTable(createTrackingTable(40, 2));
        const model = new Set<number>();
        for (const { kind, hash } of steps) {
          if (kind === 'register') {
            table.register(1, hash, hash & 1 ? 33 : 2);
            model.add(hash);
          } else if (kind === 'take') {
            expect(table.take(1, hash)).toBe(model.delete(hash));
          } else {
            const evicted = table.evict(1);
            expect(evicted === null ? model.size === 0 : model.delete(evicted)).toBe(true);
          }
          expect(table.countOf(1)).toBe(model.size);
        }
        expect(table.keys()).toBe(model.size);
        for (const hash of model) expect(table.take(1, hash)).toBe(true);
        expect(table.countOf(0)).toBe(0);
      }),
      { numRuns: 150 },
    );
  });

  test('finds every key after it has grown, also with probe sequences that wrap around', async () => {
    const nearEnd = fc.tuple(fc.integer({ min: 0, max: 63 }), fc.integer({ min: -20, max: 5 }));
    const hash = fc.oneof(
      fc.integer(),
      nearEnd.map(([high, low]) => high * 512 + low),
    );
    await fc.assert(
      fc.property(fc.uniqueArray(hash, { minLength: 257, maxLength: 1200, size: 'max' }), (all) => {
        const table = new TrackingTable(createTrackingTable(1, 1));
        for (const one of all) table.register(0, one, 0);
        expect(all.filter((one) => !table.take(0, one))).toEqual([]);
        expect(table.countOf(0)).toBe(0);
      }),
      { numRuns: 40 },
    );
  });

  test('is empty after a flush', () => {
    const table = new TrackingTable(createTrackingTable(1, 1));
    table.register(0, 7, 0);
    table.clear(0);
    expect([table.take(0, 7), table.countOf(0)]).toEqual([false, 0]);
  });
});
