/**
 * Parses the arguments of BF.RESERVE and BF.INSERT that describe a new filter. The parsers return an error message
 * string for invalid arguments.
 */
import type { SettingsStore } from '../../config/settings-store.ts';
import { floatAt, longAt } from '../../engine/api/integer-arguments.ts';
import type { Args } from '../../resp/args.ts';
import { extentFor, MAX_EXPANSION, MAX_HASHES, type Shape, shapeFor } from './filter-shape.ts';

/** The parameters of a new filter. An expansion of 0 means NONSCALING. */
export interface FilterParameters {
  readonly errorRate: number;
  readonly capacity: number;
  readonly expansion: number;
}

/** A shape with the parameters from which it was computed. */
export type NewFilter = Shape & FilterParameters;

/** The defaults for parameters that a record of Skein omits. They are part of the journal format. */
export const RECORD_DEFAULTS: FilterParameters = { errorRate: 0.01, capacity: 100, expansion: 2 };

/** Returns the defaults that the settings specify. */
export function configuredDefaults(settings: Pick<SettingsStore, 'number'>): FilterParameters {
  return {
    errorRate: settings.number('bf-error-rate'),
    capacity: settings.number('bf-initial-size'),
    expansion: settings.number('bf-expansion-factor'),
  };
}

/** Returns an error message if the configured defaults describe no valid filter, otherwise null. */
export function defaultsError(settings: SettingsStore): string | null {
  const shape = shapeOf({}, configuredDefaults(settings));
  return typeof shape === 'string' ? shape.replace('ERR', 'bf-error-rate and bf-initial-size:') : null;
}

const MAX_RESERVE_ARGUMENTS = 7;

/** A numeric option is undefined if it was omitted, and NaN if its argument is not a number. */
interface Options {
  errorRate?: number;
  capacity?: number;
  expansion?: number;
  isFixed?: boolean;
  /**
   * True for a replayed record. Its master already accepted the sizes, so they are clamped to Skein's limits instead of
   * rejected.
   */
  isRecord?: boolean;
}

export interface Insertion {
  /** The shape of the filter to create if the key does not exist, or null for NOCREATE. */
  readonly shape: NewFilter | null;
  /** The index of the first argument that is an item. */
  readonly firstItem: number;
}

/** Fills in omitted options from `defaults` and validates them. Returns the filter to create, or an error message. */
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
  if (options.isRecord === true) return withinLimits(shape);
  if (shape.hashes > MAX_HASHES) return 'ERR error rate is too small: the minimum is about 1e-19';
  return extentFor(shape, 0).layers === 0 ? 'ERR capacity is too large: a filter can use at most 512 MiB' : shape;
}

function withinLimits(shape: NewFilter): NewFilter {
  const lowered = { ...shape, hashes: Math.min(shape.hashes, MAX_HASHES) };
  while (extentFor(lowered, 0).layers === 0) lowered.capacity = Math.floor(lowered.capacity * 0.9);
  return lowered;
}

/**
 * Parses `BF.RESERVE key error-rate capacity [EXPANSION n] [NONSCALING]`. As in Redis, unknown arguments are ignored.
 */
export function parseReserve(args: Args, defaults: FilterParameters, isRecord: boolean): NewFilter | string {
  if (args.count > MAX_RESERVE_ARGUMENTS && !isRecord) return "ERR wrong number of arguments for 'bf.reserve' command";
  const options: Options = { errorRate: floatAt(args, 2), capacity: longAt(args, 3), isRecord };
  for (let arg = 4; arg < args.count; arg++) {
    if (args.equalsIgnoreCase(arg, 'expansion')) options.expansion = longAt(args, ++arg);
    else if (args.equalsIgnoreCase(arg, 'nonscaling')) options.isFixed = true;
  }
  return shapeOf(options, defaults);
}

/**
 * The options of BF.INSERT, each with the prefix that identifies it in a replayed record. Redis compares only these
 * prefixes.
 */
const INSERT_OPTIONS = [
  ['items', /^i/i],
  ['capacity', /^c/i],
  ['error', /^er/i],
  ['expansion', /^e/i],
  ['nocreate', /^n.c/is],
  ['nonscaling', /^n/i],
] as const;

function insertOptionAt(args: Args, arg: number, isRecord: boolean): string | undefined {
  for (const [name] of INSERT_OPTIONS) if (args.equalsIgnoreCase(arg, name)) return name;
  return isRecord ? INSERT_OPTIONS.find(([, start]) => start.test(args.textPrefix(arg, 3)))?.[0] : undefined;
}

/** Parses `BF.INSERT key [CAPACITY n] [ERROR rate] [EXPANSION n] [NOCREATE] [NONSCALING] ITEMS item …`. */
export function parseInsert(args: Args, defaults: FilterParameters, isRecord: boolean): Insertion | string {
  const options: Options = { isRecord };
  let creates = true;
  let arg = 2;
  for (; arg < args.count; arg++) {
    const name = insertOptionAt(args, arg, isRecord);
    if (name === 'items') break;
    if (name === 'capacity') options.capacity = longAt(args, ++arg);
    else if (name === 'error') options.errorRate = floatAt(args, ++arg);
    else if (name === 'expansion') options.expansion = longAt(args, ++arg);
    else if (name === 'nonscaling') options.isFixed = true;
    else if (name === 'nocreate') creates = false;
    else return 'ERR unknown argument received';
  }
  if (arg + 1 >= args.count) return "ERR wrong number of arguments for 'bf.insert' command";
  // Unlike in BF.RESERVE, NONSCALING overrides a valid EXPANSION.
  const { isFixed = false, expansion = 0 } = options;
  const overridesExpansion = isFixed && expansion > 0 && expansion <= MAX_EXPANSION;
  const shape = shapeOf(overridesExpansion ? { ...options, expansion: 0 } : options, defaults);
  if (typeof shape === 'string') return shape;
  return { shape: creates ? shape : null, firstItem: arg + 1 };
}
