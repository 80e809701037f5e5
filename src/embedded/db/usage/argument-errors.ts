/**
 * The errors for arguments that do not match a method's signature. Each error shows the correct usage, because the
 * usual cause is a calling convention from ioredis or node-redis. All have the code SKEIN_INVALID_ARGUMENT.
 */
import { skeinError } from '../../errors.ts';
import { isOpenBlock, nameInPair, type Option, type Parameter, propertyOf, type Signature } from '../signature.ts';

/** Returns the error "<method>() <problem>. Usage: <usage>". */
export function usageError(method: string, problem: string, usage: string): Error {
  return skeinError('SKEIN_INVALID_ARGUMENT', `${method}() ${problem}. Usage: ${usage}`);
}

/** Throws if a handwritten method, such as `multi`, received extra arguments (`surplus`) after its last parameter. */
export function rejectExtraArguments(surplus: readonly unknown[], method: string, usage: string): void {
  if (surplus.some((value) => value !== undefined)) throw usageError(method, surplusProblem(surplus), usage);
}

function surplusProblem(surplus: readonly unknown[]): string {
  return surplus.some((value) => typeof value === 'function') ? 'takes no callback' : 'got too many arguments';
}

/** Returns the error for a call of a command's method. `problem` continues the sentence "<method>() …". */
export function invalidCall(signature: Signature, problem: string): Error {
  return usageError(signature.name, problem, usageOf(signature));
}

/**
 * Returns the error for arguments after the last parameter. If they are options in the syntax of the command, as in
 * `set('k', 'v', 'EX', 60)`, the error shows the equivalent object.
 */
export function surplusError(signature: Signature, surplus: readonly unknown[]): Error {
  const properties = surplus.flatMap((word, i) => {
    const option = typeof word === 'string' ? optionNamed(signature, word) : undefined;
    return option === undefined ? [] : [propertyText(option, surplus[i + 1])];
  });
  if (properties.length === 0) return invalidCall(signature, surplusProblem(surplus));
  return usageError(signature.name, 'takes its options as an object', usageOf(signature, properties));
}

/** Returns the error for the unknown option `name`. If only the case of names is wrong, it shows the correct object. */
export function unknownOptionError(signature: Signature, name: string, options: Record<string, unknown>): Error {
  const properties = Object.entries(options).map(([given, value]) => {
    const option = optionNamed(signature, given);
    return option && propertyText(option, value);
  });
  const usage = properties.every((one) => one !== undefined) ? usageOf(signature, properties) : usageOf(signature);
  return usageError(signature.name, `has no option ${name}`, usage);
}

/** Returns a call with the names of all parameters, and with `properties` as its options: `set(key, value, { nx })`. */
export function usageOf({ name, parameters, options }: Signature, properties = [...options.keys()]): string {
  const optionsText = properties.length === 0 ? [] : [`{ ${properties.join(', ')} }`];
  return `${name}(${[...parameters.map(parameterText), ...optionsText].join(', ')})`;
}

function parameterText({ name, argument, isOptional }: Parameter): string {
  const mark = isOptional ? '?' : '';
  if (argument.multiple !== true) return name + mark;
  if (argument.encoding !== undefined) return `...${name}`;
  if (argument.type !== 'block' || isOpenBlock(argument)) return `[${name}, …]${mark}`;
  const parts = argument.arguments!.map(propertyOf);
  return nameInPair(argument) === 0 ? `{ ${parts.join(': ')}, … }${mark}` : `[{ ${parts.join(', ')} }, …]${mark}`;
}

/** Finds an option by its name or by its token in the command, in any case. */
function optionNamed({ options }: Signature, word: string): Option | undefined {
  const wanted = word.toLowerCase();
  return options
    .values()
    .find(({ name, argument }) => name.toLowerCase() === wanted || argument.token?.toLowerCase() === wanted);
}

/** Shows only numeric values, because error messages are logged and strings may be user data. */
function propertyText({ name, argument }: Option, value: unknown): string {
  if (argument.type === 'pure-token') return `${name}: ${value !== false}`;
  if (argument.multiple === true) return `${name}: […]`;
  if (argument.type === 'block' && !isOpenBlock(argument) && argument.arguments!.every((one) => !one.multiple))
    return `${name}: [${argument.arguments!.map(propertyOf).join(', ')}]`;
  return `${name}: ${typeof value === 'number' ? value : '…'}`;
}
