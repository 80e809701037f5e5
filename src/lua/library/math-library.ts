/** The library `math`. Where JavaScript and C use different algorithms, results can differ in the last bit. */
import { checkInt, checkNumber } from '../runtime/arguments.ts';
import type { LuaFunction, LuaResults, LuaValue } from '../runtime/lua-values.ts';
import { power } from '../runtime/operators.ts';
import { LuaTable } from '../runtime/table.ts';
import { random, randomseed } from './math-random.ts';

const RADIANS_PER_DEGREE = Math.PI / 180;

function unary(name: string, compute: (x: number) => number): LuaFunction {
  return function (x: LuaValue) {
    return compute(typeof x === 'number' ? x : checkNumber(x, 1, name, arguments.length));
  };
}

function binary(name: string, compute: (x: number, y: number) => number): LuaFunction {
  return function (x: LuaValue, y: LuaValue) {
    // Redis checks the last argument first, because of the C compiler's order of evaluation.
    const last = checkNumber(y, 2, name, arguments.length);
    return compute(checkNumber(x, 1, name, arguments.length), last);
  };
}

// ---- the most frequently called functions

function floor(x: LuaValue): number {
  return Math.floor(typeof x === 'number' ? x : checkNumber(x, 1, 'floor', arguments.length));
}

function ceil(x: LuaValue): number {
  return Math.ceil(typeof x === 'number' ? x : checkNumber(x, 1, 'ceil', arguments.length));
}

function abs(x: LuaValue): number {
  return Math.abs(typeof x === 'number' ? x : checkNumber(x, 1, 'abs', arguments.length));
}

/** Returns the largest argument. Unlike with Math.max, NaN is only returned if it comes first. */
function max(...values: readonly LuaValue[]): number {
  let found = checkNumber(values[0], 1, 'max', values.length);
  for (let i = 1; i < values.length; i++) {
    const value = checkNumber(values[i], i + 1, 'max', values.length);
    if (value > found) found = value;
  }
  return found;
}

function min(...values: readonly LuaValue[]): number {
  let found = checkNumber(values[0], 1, 'min', values.length);
  for (let i = 1; i < values.length; i++) {
    const value = checkNumber(values[i], i + 1, 'min', values.length);
    if (value < found) found = value;
  }
  return found;
}

// ---- parts of numbers

/** Returns the integral and fractional parts, both with the sign of x. */
function modf(x: LuaValue): LuaResults {
  const value = checkNumber(x, 1, 'modf', arguments.length);
  const isInfinite = Math.abs(value) === Number.POSITIVE_INFINITY;
  return [Math.trunc(value), isInfinite ? 0 * Math.sign(value) : value % 1];
}

const double = new Float64Array(1);
const words = new Uint32Array(double.buffer);
const EXPONENT_MASK = 0x7ff00000;
const EXPONENT_SHIFT = 20;
/** The biased exponent of numbers from 0.5 to below 1. */
const EXPONENT_OF_HALF = 1022;
const EXPONENT_RANGE = 0x7ff;

/**
 * Decomposes x into f · 2^e with |f| in [0.5, 1), like C's frexp, and stores both in `parts`. For 0, infinity and NaN,
 * f is x and e is 0.
 */
function split(x: number): void {
  double[0] = x;
  let biased = (words[1]! & EXPONENT_MASK) >>> EXPONENT_SHIFT;
  let shifted = 0;
  if (biased === 0 && x !== 0) {
    shifted = 54;
    double[0] = x * 2 ** 54;
    biased = (words[1]! & EXPONENT_MASK) >>> EXPONENT_SHIFT;
  }
  parts.exponent = 0;
  if (x !== 0 && biased !== EXPONENT_RANGE) {
    words[1] = (words[1]! & ~EXPONENT_MASK) | (EXPONENT_OF_HALF << EXPONENT_SHIFT);
    parts.exponent = biased - EXPONENT_OF_HALF - shifted;
  }
  parts.fraction = double[0];
}

const parts = { fraction: 0, exponent: 0 };

function frexp(x: LuaValue): LuaResults {
  split(checkNumber(x, 1, 'frexp', arguments.length));
  return [parts.fraction, parts.exponent];
}

/** Returns x · 2^exponent, rounded once. */
function ldexp(x: LuaValue, exponent: LuaValue): number {
  const added = checkInt(exponent, 2, 'ldexp', arguments.length);
  split(checkNumber(x, 1, 'ldexp', arguments.length));
  const { fraction } = parts;
  const greatest = parts.exponent + added;
  if (fraction === 0 || Math.abs(fraction) >= 1 || Number.isNaN(fraction)) return fraction;
  if (greatest > -1000) return fraction * 2 * 2 ** (greatest - 1);
  // Scale in two steps: both factors are exact, so a subnormal result is rounded only once.
  return fraction * 2 ** -60 * 2 ** (Math.max(greatest, -1100) + 60);
}

const { acos, asin, atan, atan2, cos, cosh, exp, log, log10, sin, sinh, sqrt, tan, tanh } = Math;
const simple = { acos, asin, atan, cos, cosh, exp, log, log10, sin, sinh, sqrt, tan, tanh };

export const mathLibrary = LuaTable.of({
  abs,
  ceil,
  floor,
  frexp,
  ldexp,
  max,
  min,
  modf,
  random,
  randomseed,
  ...Object.fromEntries(Object.entries(simple).map(([name, compute]) => [name, unary(name, compute)])),
  atan2: binary('atan2', atan2),
  deg: unary('deg', (x) => x / RADIANS_PER_DEGREE),
  rad: unary('rad', (x) => x * RADIANS_PER_DEGREE),
  fmod: binary('fmod', (x, y) => x % y),
  mod: binary('mod', (x, y) => x % y),
  pow: binary('pow', power),
  huge: Number.POSITIVE_INFINITY,
  pi: Math.PI,
});
