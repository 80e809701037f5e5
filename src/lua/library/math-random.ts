/**
 * The random number generator of Redis scripts: drand48, a linear congruential generator with 48 bits of state. The
 * state persists between scripts, and every server starts with the same sequence.
 *
 * All threads of a server draw from one sequence. A script reserves a block of numbers by advancing the shared state,
 * and computes these numbers privately. When the script ends, it returns the unused numbers, unless another script has
 * reserved a later block. Consecutive scripts therefore get the same numbers as in Redis, and concurrent scripts get
 * disjoint parts of the sequence. No lock is used, because a stack overflow can interrupt a script at any call.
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

const FIRST_STATE = 0x1234abcd330en;
/** The length of a block. It is odd, because numbers of this generator are correlated at power-of-two distances. */
const BLOCK = 251;
/** Advancing by BLOCK numbers is a single step with these constants. */
const JUMP = { multiplier: 1n, increment: 0n };
for (let i = 0; i < BLOCK; i++) {
  const multiplier = BigInt(MULTIPLIER_HIGH * HALF + MULTIPLIER_LOW);
  JUMP.multiplier = BigInt.asUintN(48, JUMP.multiplier * multiplier);
  JUMP.increment = BigInt.asUintN(48, JUMP.increment * multiplier + BigInt(INCREMENT));
}

/** One word of shared memory: the generator's state XOR FIRST_STATE, so that zeroed memory starts the sequence. */
export type RandomSequence = BigUint64Array;

/** The generator of the running script. */
const state = {
  high: 0,
  low: 0,
  sequence: null as RandomSequence | null,
  /** True once a seed has been set. The script then draws from a private sequence, and reserves no blocks. */
  isSeeded: false,
  /** The words of `sequence` before and after the latest consecutive blocks, or null if none is reserved. */
  reserved: null as { start: bigint; end: bigint } | null,
  /** The count of unused numbers in the current block. */
  left: 0,
};

/** Makes the script that starts now draw from `sequence`. Without a sequence, the script starts from the seed 0. */
export function beginRandom(sequence: RandomSequence | null): void {
  state.sequence = sequence;
  state.isSeeded = false;
  state.reserved = null;
  state.left = 0;
  if (sequence === null) seedRandom(0);
}

/**
 * Makes later scripts continue after this script's last number or, if the script `isUndone`, at its first number. Only
 * the first call after `beginRandom` has an effect.
 */
export function endRandom(isUndone: boolean): void {
  const { sequence, reserved, isSeeded } = state;
  if (sequence === null) return;
  state.sequence = null;
  if (isSeeded && !isUndone) Atomics.store(sequence, 0, currentWord());
  else if (reserved !== null)
    Atomics.compareExchange(sequence, 0, reserved.end, isUndone ? reserved.start : currentWord());
}

function currentWord(): bigint {
  return BigInt(state.high * HALF + state.low) ^ FIRST_STATE;
}

function reserveBlock(sequence: RandomSequence): void {
  let start: bigint;
  let end: bigint;
  do {
    start = Atomics.load(sequence, 0);
    end = BigInt.asUintN(48, (start ^ FIRST_STATE) * JUMP.multiplier + JUMP.increment) ^ FIRST_STATE;
  } while (Atomics.compareExchange(sequence, 0, start, end) !== start);
  const first = Number(start ^ FIRST_STATE);
  state.high = Math.floor(first / HALF);
  state.low = first % HALF;
  state.reserved = { start: state.reserved?.end === start ? state.reserved.start : start, end };
  state.left = BLOCK;
}

/** Restarts the generator from a seed of 32 bits. */
function seedRandom(seed: number): void {
  state.high = (seed >>> 8) & 0xffffff;
  state.low = (seed & 0xff) * 0x10000 + 0x330e;
  state.isSeeded = true;
}

/** Returns the next random number, from 0 to below 1. */
function fraction(): number {
  if (state.sequence !== null && !state.isSeeded) {
    if (state.left === 0) reserveBlock(state.sequence);
    state.left--;
  }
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

/** Implements math.randomseed. The seed also affects later scripts, as in Redis. */
export function randomseed(seed: LuaValue): LuaResults {
  seedRandom(checkInt(seed, 1, 'randomseed', arguments.length));
  return NO_RESULTS;
}
