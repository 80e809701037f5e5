/** Compares the conversions that use floating-point arithmetic with exact models. */
import * as fc from 'fast-check';
import { expect, test } from 'vitest';
import { bitLength, dropBits } from '../../../src/resp/binary-rounding.ts';
import { parseLongDouble } from '../../../src/resp/long-double.ts';
import { FIXED_17_BYTES, formatDouble, parseFloatStrict, writeFixed17 } from '../../../src/resp/numbers.ts';

const RUNS = { numRuns: 3000 };
const parse = (text: string) => parseFloatStrict(Buffer.from(`7${text}7`), 1, text.length + 1);
const mantissa = fc.bigInt(2n ** 52n, 2n ** 53n - 1n);
/** Doubles from 2^min to 2^(max + 1). `fc.double` would mostly give much larger or smaller ones. */
const doubles = (min: number, max: number) =>
  fc.tuple(mantissa, fc.integer({ min, max })).map(([m, e]) => Number(m) * 2 ** (e - 52));

function withPoint(digits: bigint, decimals: number): string {
  const text = String(digits).padStart(decimals + 1, '0');
  return `${text.slice(0, text.length - decimals)}.${text.slice(text.length - decimals)}`;
}

function divideToEven(n: bigint, divisor: bigint): bigint {
  const [quotient, twiceRest] = [n / divisor, 2n * (n % divisor)];
  return twiceRest > divisor || (twiceRest === divisor && quotient % 2n === 1n) ? quotient + 1n : quotient;
}

function fixed17(x: number): string {
  const buf = Buffer.alloc(FIXED_17_BYTES);
  return buf.toString('latin1', 0, writeFixed17(buf, 0, x));
}

test('decimals of 15 to 26 digits parse as Number() does', async () => {
  await fc.assert(
    fc.property(doubles(-30, 80), fc.integer({ min: 15, max: 26 }), (x, digits) =>
      [x.toPrecision(digits), (-x).toExponential(digits - 1), formatDouble(x)].every(
        (text) => parse(text) === Number(text),
      ),
    ),
    RUNS,
  );
});

test('decimals at and beside the tie between two doubles parse as Number() does', async () => {
  await fc.assert(
    fc.property(mantissa, fc.nat(60), fc.nat(8), (m, shift, extra) => {
      const decimals = Math.floor(shift * Math.log10(2)) + extra;
      const tie = ((2n * m + 1n) * 10n ** BigInt(decimals)) >> BigInt(shift);
      return [tie - 1n, tie, tie + 1n].map((n) => withPoint(n, decimals)).every((text) => parse(text) === Number(text));
    }),
    RUNS,
  );
});

test.each(['1e+-1', '1.55e--1', '1e-', '.e-1', 'e-1', '1e-1.0', '1.2.3', '1e-1x', '-', '--1'])(
  '%s is not a number',
  (text) => {
    expect(parse(text)).toBeNaN();
  },
);

test('large numbers with more than six decimals are formatted with an exponent', async () => {
  await fc.assert(
    fc.property(doubles(14, 51), fc.nat(12), (size, decimals) => {
      const x = -Number(size.toFixed(decimals));
      return formatDouble(x) === (/\.\d{7}/.test(String(x)) ? x.toExponential() : String(x));
    }),
    RUNS,
  );
});

test('17 decimals are rounded exactly', async () => {
  const ties = fc.nat(2 ** 26).map((n) => n / 2 ** 18);
  const nearCarries = fc.nat(1e9).map((n) => n / 1e8);
  await fc.assert(
    fc.property(fc.oneof(doubles(-60, 52), doubles(-8, 7), ties, nearCarries), (x) => {
      const exact = divideToEven(BigInt(x * 2 ** 120) * 10n ** 17n, 2n ** 120n);
      return fixed17(x) === withPoint(exact, 17).replace(/\.?0+$/, '');
    }),
    RUNS,
  );
  expect([0, -0, -1e-300, 180, -100, -0.5].map(fixed17)).toEqual(['0', '0', '0', '180', '-100', '-0.5']);
  expect([2 ** -18, 3 * 2 ** -18].map(fixed17)).toEqual(['0.00000381469726562', '0.00001144409179688']);
});

test('bitLength is exact beside each power of two', () => {
  for (let bits = 1; bits < 1100; bits++) {
    const power = 1n << BigInt(bits);
    expect([power - 1n, power, power + 1n].map(bitLength)).toEqual([bits, bits + 1, bits + 1]);
  }
});

test('dropBits rounds ties to even, unless the number is inexact', async () => {
  await fc.assert(
    fc.property(
      fc.bigInt(0n, 2n ** 70n),
      fc.integer({ min: 1, max: 6 }),
      fc.boolean(),
      (n, drop, inexact) => dropBits(n, drop, inexact) === divideToEven(2n * n + BigInt(inexact), 2n << BigInt(drop)),
    ),
    RUNS,
  );
});

test('a long double parses the same with and without an exponent of 0', async () => {
  const long = (text: string) => parseLongDouble(Buffer.from(text), 0, text.length);
  await fc.assert(
    fc.property(fc.stringMatching(/^-?\d{0,18}\.?\d{0,18}$/, { size: 'medium' }), (text) => {
      expect(long(text)).toEqual(long(`${text}e0`));
    }),
    { numRuns: 500 },
  );
});
