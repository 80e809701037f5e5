/** The arithmetic of short decimals, against the long doubles of BigInts. */
import * as fc from 'fast-check';
import { expect, test } from 'vitest';
import { Budget, NO_SHARD_LIMITS } from '../../../../src/engine/api/budget.ts';
import { addDoubleDoubles } from '../../../../src/features/arrays/double-doubles.ts';
import { numberOf, textOfDouble, widened } from '../../../../src/features/arrays/element-numbers.ts';
import type { Element } from '../../../../src/features/arrays/slices.ts';
import { addLongDoubles, parseLongDouble } from '../../../../src/resp/long-double.ts';

const digits = (maxLength: number) => fc.string({ unit: fc.constantFrom(...'001234567899'), minLength: 1, maxLength });
const decimal = fc.tuple(fc.constantFrom('', '-'), digits(9), digits(9)).map(([sign, a, b]) => `${sign}${a}.${b}`);
// Sums of these pass through powers of two, at which the last bit changes its value.
const tenths = fc.integer({ min: -20, max: 20 }).map((n) => (n / 10).toFixed(1));

function read(text: string) {
  const buf = Buffer.from(text);
  return numberOf({ buf, start: 0, end: buf.length } as Element, new Budget('record', NO_SHARD_LIMITS))!;
}

test('a decimal is a long double, unless Redis keeps it as a double', async () => {
  await fc.assert(
    fc.property(decimal, (text) => {
      const parsed = parseLongDouble(Buffer.from(text), 0, text.length)!;
      const isDouble = parsed.mantissa !== 0n && textOfDouble(Number(text)) === text;
      expect(widened(read(text))).toEqual(isDouble ? widened(Number(text)) : parsed);
    }),
    { numRuns: 2000 },
  );
});

test('each step of a sum is rounded as a long double', async () => {
  let steps = 0;
  await fc.assert(
    fc.property(fc.oneof(...[decimal, tenths].map((one) => fc.array(one, { size: 'medium' }))), (texts) => {
      let sum = { high: 0, low: 0 };
      for (const next of texts.map(read).filter((one) => typeof one === 'object' && 'high' in one)) {
        const fast = addDoubleDoubles(sum, next);
        if (fast === null) continue;
        expect(widened(fast)).toEqual(addLongDoubles(widened(sum), widened(next)));
        sum = fast;
        steps++;
      }
    }),
  );
  expect(steps).toBeGreaterThan(1000);
});
