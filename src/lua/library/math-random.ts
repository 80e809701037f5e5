/**
 * The random number generator of Redis scripts: drand48, a linear congruential generator with 48 bits of state. The
 * state persists between scripts, and every process starts with the same sequence.
 */
import { badArgument, checkInt } from '../runtime/arguments.ts';
import { LuaError } from '../runtime/lua-errors.ts';
import { type LuaResults, type LuaValue, NO_RESULTS } from '../runtime/lua-values.ts';

const MAX_INT = 2 ** 31 - 1;
/** state = state · MULTIPLIER + INCREMENT, computed in halves of 24 bits. */
const HALF = 2 ** 24;
const MULTIPLIER_HIGH = 0x5de;
const MULTIPLIER_LOW = 0xece66d;
const INCREMENT = 0xb;

const state = { high: 0x1234ab, low: 0xcd330e };

/** Restarts the generator from a seed of 32 bits. */
export function seedRandom(seed: number): void {
  state.high = (seed >>> 8) & 0xffffff;
  state.low = (seed & 0xff) * 0x10000 + 0x330e;
}

/** Returns the next random number, from 0 to below 1. */
function fraction(): number {
  const low = state.low * MULTIPLIER_LOW + INCREMENT;
  const high = Math.floor(low / HALF) + state.high * MULTIPLIER_LOW + state.low * MULTIPLIER_HIGH;
  state.low = low % HALF;
  state.high = high % HALF;
  return ((state.high * 0x80 + (state.low >>> 17)) % MAX_INT) / MAX_INT;
}

/**
 * Implements math.random: a fraction without arguments, else an integer in [1, m] or [m, n]. An explicit nil counts as
 * an argument.
 */
export function random(low: LuaValue, high: LuaValue): number {
  // The generator advances even if the arguments are wrong.
  const r = fraction();
  switch (arguments.length) {
    case 0:
      return r;
    case 1: {
      const max = checkInt(low, 1, 'random', 1);
      if (max < 1) badArgument(1, 'random', 'interval is empty');
      return Math.floor(r * max) + 1;
    }
    case 2: {
      const min = checkInt(low, 1, 'random', 2);
      const max = checkInt(high, 2, 'random', 2);
      if (min > max) badArgument(2, 'random', 'interval is empty');
      // The range is a C int, which overflows.
      return Math.floor(r * ((max - min + 1) | 0)) + min;
    }
    default:
      throw new LuaError('wrong number of arguments', 1);
  }
}

/** Implements math.randomseed. The seed also affects later scripts on this thread. */
export function randomseed(seed: LuaValue): LuaResults {
  seedRandom(checkInt(seed, 1, 'randomseed', arguments.length));
  return NO_RESULTS;
}
