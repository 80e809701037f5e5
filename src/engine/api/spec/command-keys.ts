/** Finds the key arguments of a command by its key specs. */

import { newArray } from '../../../../native-free-shm/available-memory.ts';
import type { Args } from '../../../resp/args.ts';
import { parseInteger } from '../../../resp/numbers.ts';
import type { CommandInfo } from './command-info.ts';
import type { KeySpec } from './spec.ts';

/** The arguments do not fit the key specs: the number of keys is invalid, or keys are missing. */
export const INVALID_KEYS = -1;

/**
 * Writes the indexes of all key arguments into `out` (at least args.count elements), in order of the specs. Returns
 * their number, or INVALID_KEYS.
 */
export function keyPositions(command: CommandInfo, args: Args, out: Int32Array): number {
  const own = command.spec.findKeys;
  if (own !== undefined) return own(args, out);
  const specs = command.spec.keys;
  let found = 0;
  for (let i = 0; i < specs.length; i++) {
    found = specPositions(specs[i], args, out, found);
    if (found < 0) return INVALID_KEYS;
  }
  return found;
}

/**
 * Writes the key positions of one key spec to `out`, after the `found` positions already there. Returns the new number
 * of positions, or INVALID_KEYS.
 */
export function specPositions(spec: KeySpec, args: Args, out: Int32Array, found: number): number {
  const range = specRange(spec, args);
  if (range === null) return INVALID_KEYS;
  for (let i = range.first; i <= range.last; i += range.step) out[found++] = i;
  return found;
}

const NO_KEYS = { first: 1, last: 0, step: 1 };
const lastRange = { ...NO_KEYS };

/**
 * Returns the indexes of the arguments that one key spec describes, or null if the arguments are not valid. The result
 * is valid until the next call.
 */
export function specRange(spec: KeySpec, args: Args): Readonly<typeof NO_KEYS> | null {
  if (spec.find.kind === 'unknown') return NO_KEYS;
  let first = spec.begin;
  if (spec.keyword !== undefined) {
    first = indexAfterKeyword(args, first, spec.keyword.toLowerCase());
    if (first < 0) return NO_KEYS;
  }
  let last: number;
  const find = spec.find;
  if (find.kind === 'range') {
    last = find.last >= 0 ? first + find.last : args.count + find.last;
    // A limit n > 1 means that only the first 1/n of the remaining arguments are keys (XREAD STREAMS k1 k2 id1 id2).
    if (find.last < 0 && find.limit > 1) last = first + Math.floor((args.count - first) / find.limit) + find.last;
  } else {
    const at = first + find.keynumIndex;
    if (at >= args.count) return null;
    const keys = parseInteger(args.buf, args.starts[at], args.ends[at]);
    if (!(keys >= 0)) return null;
    first += find.firstKey;
    last = first + (keys - 1) * find.step;
  }
  if (last >= args.count) return null;
  lastRange.first = first;
  lastRange.last = last;
  lastRange.step = find.step;
  return lastRange;
}

/**
 * Returns the index of the argument after the keyword, or -1. The search starts at `begin`, and goes backwards if that
 * is negative.
 */
function indexAfterKeyword(args: Args, begin: number, lowerAscii: string): number {
  const last = args.count - 2;
  if (begin > 0) {
    for (let i = begin; i <= last; i++) if (args.equalsIgnoreCase(i, lowerAscii)) return i + 1;
  } else {
    for (let i = args.count + begin; i > 0; i--) if (i <= last && args.equalsIgnoreCase(i, lowerAscii)) return i + 1;
  }
  return -1;
}

export interface KeyPosition {
  /** Index of the argument. */
  readonly at: number;
  readonly spec: KeySpec;
}

/**
 * Returns the key arguments with their specs, sorted by spec, or null if the arguments are not valid or there are no
 * keys.
 */
export function keysWithSpecs(command: CommandInfo, args: Args): KeyPosition[] | null {
  const all = newArray(Int32Array, args.count);
  const count = keyPositions(command, args, all);
  if (count <= 0) return null;
  const { keys } = command.spec;
  const left = new Set(all.subarray(0, count));
  const out = newArray(Int32Array, args.count);
  const found: KeyPosition[] = [];
  for (const spec of keys) {
    const own = specPositions(spec, args, out, 0);
    for (let i = 0; i < own; i++) if (left.delete(out[i])) found.push({ at: out[i], spec });
  }
  // Keys that only `findKeys` finds belong to the last spec.
  for (const at of left) found.push({ at, spec: keys[keys.length - 1] });
  return found;
}
