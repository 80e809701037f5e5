/** Tests the rounding done by the FPHA option of JSON.SET, and the formatting of 16-bit and 32-bit floats. */
import * as fc from 'fast-check';
import { expect, test } from 'vitest';
import { FLOAT_TYPES, floatText, roundTo } from '../../../../src/features/json/text/float-types.ts';
import { decodeBfloat16, decodeFloat16 } from '../../../../src/features/vectors/half-floats.ts';

test.each([
  ['fp16', decodeFloat16, 0x7bff],
  ['bf16', decodeBfloat16, 0x7f7f],
] as const)(
  'each finite %s number round-trips through its decimal text, and ties round to even',
  (name, numberOf, last) => {
    const type = FLOAT_TYPES[name];
    const wrong: number[] = [];
    for (let bits = 1; bits <= last; bits++) {
      const [below, x] = [numberOf(bits - 1), numberOf(bits)];
      const tie = (below + x) / 2;
      const found = [Number(floatText(type, x)), -x, tie, tie * (1 + 2 ** -40), tie * (1 - 2 ** -40)];
      const expected = [x, numberOf(bits + 0x8000), bits % 2 === 0 ? x : below, x, below];
      if (found.some((one, i) => roundTo(type, one) !== expected[i])) wrong.push(bits);
    }
    expect(wrong).toEqual([]);
    const halfway = numberOf(last) + (numberOf(last) - numberOf(last - 1)) / 2;
    expect([halfway * (1 - 2 ** -40), halfway].map((x) => roundTo(type, x))).toEqual([numberOf(last), Infinity]);
  },
);

test('an fp32 number is formatted as the shortest text that round-trips', async () => {
  const property = fc.property(fc.float({ noNaN: true, noDefaultInfinity: true }), (x) => {
    const short = Number(floatText(FLOAT_TYPES.fp32, x));
    expect(Math.fround(short)).toBe(x);
    const digits = short.toExponential().replace(/e.*|\D/g, '').length;
    if (digits > 1 && !Number.isSafeInteger(x)) expect(Math.fround(Number(x.toPrecision(digits - 1)))).not.toBe(x);
  });
  await fc.assert(property, { numRuns: 2000 });
});
