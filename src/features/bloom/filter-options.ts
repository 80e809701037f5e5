/**
 * The arguments of BF.RESERVE and BF.INSERT that describe a new filter. The functions return the text of an error if
 * they are invalid.
 */
import type { Args } from '../../resp/args.ts';
import { parseFloatStrict, parseLong } from '../../resp/numbers.ts';
import { extentFor, MAX_EXPANSION, MAX_HASHES, type Shape, shapeFor } from './filter-shape.ts';

const DEFAULT_ERROR_RATE = 0.01;
const DEFAULT_CAPACITY = 100;
const DEFAULT_EXPANSION = 2;
/** The shape of a filter that BF.ADD creates. It is no setting, because a replay must create the same one. */
export const DEFAULT_SHAPE = shapeFor(DEFAULT_ERROR_RATE, DEFAULT_CAPACITY, DEFAULT_EXPANSION);

const UNKNOWN_ARGUMENT = 'ERR unknown argument received';

/** A number is undefined if it is not given, and NaN if its argument is no number. */
interface Options {
  errorRate?: number;
  capacity?: number;
  expansion?: number;
  isFixed?: boolean;
}

export interface Insertion {
  /** The shape of the filter to create if the key does not exist, or null for NOCREATE. */
  readonly shape: Shape | null;
  /** The index of the first argument that is an item. */
  readonly firstItem: number;
}

function integerAt({ buf, starts, ends, count }: Args, arg: number): number {
  return arg < count ? parseLong(buf, starts[arg], ends[arg]) : Number.NaN;
}

function floatAt({ buf, starts, ends, count }: Args, arg: number): number {
  return arg < count ? parseFloatStrict(buf, starts[arg], ends[arg]) : Number.NaN;
}

function shapeOf(options: Options): Shape | string {
  const { errorRate = DEFAULT_ERROR_RATE, capacity = DEFAULT_CAPACITY, isFixed = false } = options;
  const { expansion = isFixed ? 0 : DEFAULT_EXPANSION } = options;
  if (Number.isNaN(errorRate)) return 'ERR bad error rate';
  if (errorRate <= 0 || errorRate >= 1) return 'ERR error rate must be in the range (0, 1)';
  if (Number.isNaN(capacity)) return 'ERR bad capacity';
  if (capacity <= 0) return 'ERR capacity must be larger than 0';
  if (Number.isNaN(expansion)) return 'ERR bad expansion';
  if (expansion < 0 || expansion > MAX_EXPANSION) return `ERR expansion must be in the range [0, ${MAX_EXPANSION}]`;
  if (isFixed && expansion !== 0) return 'ERR nonscaling filters cannot expand';
  const shape = shapeFor(errorRate, capacity, expansion);
  if (shape.hashes > MAX_HASHES) return 'ERR error rate is too small: the least is about 1e-19';
  return extentFor(shape, 0).layers === 0 ? 'ERR capacity is too large: a filter takes at most 512 MiB' : shape;
}

/** Reads `BF.RESERVE key error-rate capacity [EXPANSION n] [NONSCALING]`. */
export function parseReserve(args: Args): Shape | string {
  const options: Options = { errorRate: floatAt(args, 2), capacity: integerAt(args, 3) };
  for (let arg = 4; arg < args.count; arg++) {
    if (args.equalsIgnoreCase(arg, 'expansion')) options.expansion = integerAt(args, ++arg);
    else if (args.equalsIgnoreCase(arg, 'nonscaling')) options.isFixed = true;
    else return UNKNOWN_ARGUMENT;
  }
  return shapeOf(options);
}

/** Reads `BF.INSERT key [CAPACITY n] [ERROR rate] [EXPANSION n] [NOCREATE] [NONSCALING] ITEMS item …`. */
export function parseInsert(args: Args): Insertion | string {
  const options: Options = {};
  let creates = true;
  let arg = 2;
  for (; arg < args.count && !args.equalsIgnoreCase(arg, 'items'); arg++) {
    if (args.equalsIgnoreCase(arg, 'capacity')) options.capacity = integerAt(args, ++arg);
    else if (args.equalsIgnoreCase(arg, 'error')) options.errorRate = floatAt(args, ++arg);
    else if (args.equalsIgnoreCase(arg, 'expansion')) options.expansion = integerAt(args, ++arg);
    else if (args.equalsIgnoreCase(arg, 'nonscaling')) options.isFixed = true;
    else if (args.equalsIgnoreCase(arg, 'nocreate')) creates = false;
    else return UNKNOWN_ARGUMENT;
  }
  if (arg + 1 >= args.count) return "ERR wrong number of arguments for 'bf.insert' command";
  const shape = shapeOf(options);
  return typeof shape === 'string' ? shape : { shape: creates ? shape : null, firstItem: arg + 1 };
}
