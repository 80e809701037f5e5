/**
 * The arguments of BF.RESERVE and BF.INSERT that describe a new filter. The functions return the text of an error if
 * they are invalid.
 */
import type { SettingsStore } from '../../config/settings-store.ts';
import type { Args } from '../../resp/args.ts';
import { parseFloatStrict, parseLong } from '../../resp/numbers.ts';
import { extentFor, MAX_EXPANSION, MAX_HASHES, type Shape, shapeFor } from './filter-shape.ts';

/** The parameters of a new filter. An expansion of 0 means NONSCALING. */
export interface FilterParameters {
  readonly errorRate: number;
  readonly capacity: number;
  readonly expansion: number;
}

/** A shape with the parameters from which it was computed. */
export type NewFilter = Shape & FilterParameters;

/** The values of parameters that a record omits, whatever the settings are. They are part of the journal format. */
export const RECORD_DEFAULTS: FilterParameters = { errorRate: 0.01, capacity: 100, expansion: 2 };

/** Returns the defaults for commands of clients. The result is RECORD_DEFAULTS itself if no setting differs. */
export function configuredDefaults(settings: Pick<SettingsStore, 'number'>): FilterParameters {
  const errorRate = settings.number('bf-error-rate');
  const capacity = settings.number('bf-initial-size');
  const expansion = settings.number('bf-expansion-factor');
  const isUnchanged =
    errorRate === RECORD_DEFAULTS.errorRate &&
    capacity === RECORD_DEFAULTS.capacity &&
    expansion === RECORD_DEFAULTS.expansion;
  return isUnchanged ? RECORD_DEFAULTS : { errorRate, capacity, expansion };
}

/** Returns why no filter can be created with these settings, or null. */
export function defaultsError(settings: SettingsStore): string | null {
  const shape = shapeOf({}, configuredDefaults(settings));
  return typeof shape === 'string' ? shape.replace('ERR', 'bf-error-rate and bf-initial-size:') : null;
}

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
  readonly shape: NewFilter | null;
  /** The index of the first argument that is an item. */
  readonly firstItem: number;
}

function integerAt({ buf, starts, ends, count }: Args, arg: number): number {
  return arg < count ? parseLong(buf, starts[arg], ends[arg]) : Number.NaN;
}

function floatAt({ buf, starts, ends, count }: Args, arg: number): number {
  return arg < count ? parseFloatStrict(buf, starts[arg], ends[arg]) : Number.NaN;
}

/** Completes the options with `defaults`. Returns the filter to create, or the text of an error reply. */
export function shapeOf(options: Options, defaults: FilterParameters): NewFilter | string {
  const { errorRate = defaults.errorRate, capacity = defaults.capacity, isFixed = false } = options;
  const { expansion = isFixed ? 0 : defaults.expansion } = options;
  if (Number.isNaN(errorRate)) return 'ERR bad error rate';
  if (errorRate <= 0 || errorRate >= 1) return 'ERR error rate must be in the range (0, 1)';
  if (Number.isNaN(capacity)) return 'ERR bad capacity';
  if (capacity <= 0) return 'ERR capacity must be larger than 0';
  if (Number.isNaN(expansion)) return 'ERR bad expansion';
  if (expansion < 0 || expansion > MAX_EXPANSION) return `ERR expansion must be in the range [0, ${MAX_EXPANSION}]`;
  if (isFixed && expansion !== 0) return 'ERR nonscaling filters cannot expand';
  const shape = { ...shapeFor(errorRate, capacity, expansion), errorRate };
  if (shape.hashes > MAX_HASHES) return 'ERR error rate is too small: the least is about 1e-19';
  return extentFor(shape, 0).layers === 0 ? 'ERR capacity is too large: a filter takes at most 512 MiB' : shape;
}

/** Reads `BF.RESERVE key error-rate capacity [EXPANSION n] [NONSCALING]`. */
export function parseReserve(args: Args, defaults: FilterParameters): NewFilter | string {
  const options: Options = { errorRate: floatAt(args, 2), capacity: integerAt(args, 3) };
  for (let arg = 4; arg < args.count; arg++) {
    if (args.equalsIgnoreCase(arg, 'expansion')) options.expansion = integerAt(args, ++arg);
    else if (args.equalsIgnoreCase(arg, 'nonscaling')) options.isFixed = true;
    else return UNKNOWN_ARGUMENT;
  }
  return shapeOf(options, defaults);
}

/** Reads `BF.INSERT key [CAPACITY n] [ERROR rate] [EXPANSION n] [NOCREATE] [NONSCALING] ITEMS item …`. */
export function parseInsert(args: Args, defaults: FilterParameters): Insertion | string {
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
  const shape = shapeOf(options, defaults);
  return typeof shape === 'string' ? shape : { shape: creates ? shape : null, firstItem: arg + 1 };
}
