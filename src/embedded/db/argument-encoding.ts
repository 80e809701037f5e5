/**
 * Converts the JavaScript arguments of a typed method into command arguments, according to the method's signature. The
 * functions throw SKEIN_INVALID_ARGUMENT if the arguments do not match the signature.
 */
import { isMap, isUint8Array } from 'node:util/types';
import { isCount, isOpenBlock, nameInPair, propertyOf, type Signature } from './signature.ts';
import { invalidCall, surplusError, unknownOptionError } from './usage/argument-errors.ts';
import { jsonText } from './values/json-values.ts';
import type { MethodArgument } from './values/method-arguments.ts';
import { vectorWords } from './values/vector-field.ts';

type Fields = Record<string, unknown>;

/** The arguments of a call: a value for each parameter, and the options. */
export interface Given {
  readonly values: readonly unknown[];
  readonly options: Fields;
}

const NO_OPTIONS: Fields = Object.freeze({});

/** Returns the command name and arguments in `words`. `hasEmptyList` is true if a required list has no elements. */
export function wordsOf(signature: Signature, { values, options }: Given): { words: unknown[]; hasEmptyList: boolean } {
  const words: unknown[] = [];
  let hasEmptyList = false;
  let next = 0;
  let countAt = -1;
  /**
   * The name of an omitted optional parameter. No later optional parameter may be given, because the server would read
   * it in the omitted position.
   */
  let omitted = '';
  for (const part of signature.parts) {
    if (part.kind === 'word') words.push(part.word);
    else if (part.kind === 'count') countAt = words.push(0) - 1;
    else if (part.kind === 'option') {
      const value = isSet(options[part.name]) ? options[part.name] : part.argument.defaultValue;
      if (value !== undefined) addOption(words, part.argument, value, signature, options);
    } else {
      const value = values[next++];
      if (value === undefined && !part.isOptional) throw invalidCall(signature, `needs the argument ${part.name}`);
      if (value !== undefined && part.isOptional && omitted !== '')
        throw invalidCall(signature, `takes ${part.name} only with ${omitted}`);
      if (value === undefined && countAt < 0) omitted = part.name;
      if (value !== undefined && part.argument.multiple !== true) words.push(wordOf(part.argument, value, signature));
      else if (value !== undefined) {
        const count = addList(words, part.argument, value, signature);
        if (countAt >= 0) words[countAt] = count;
        hasEmptyList ||= count === 0 && !part.isOptional;
      }
      countAt = -1;
    }
  }
  return { words, hasEmptyList };
}

/** Returns true if an option with this value is sent to the server. */
export function isSet(value: unknown): boolean {
  return value !== undefined && value !== false;
}

/** Assigns the arguments of a call to the parameters and the options. */
export function splitArguments(signature: Signature, given: readonly unknown[]): Given {
  // Other clients take `numkeys` in this position. Reject it, because it would become a key, and the key would become a
  // script argument.
  if (signature.command.isScript && isNumeral(given[1]))
    throw invalidCall(signature, 'takes an array of keys and one of arguments, and no number of keys');
  if (typeof given.at(-1) === 'function') throw invalidCall(signature, 'takes no callback');
  const values: unknown[] = [];
  let at = 0;
  for (const { argument, isOptional } of signature.parameters) {
    const value = given[at];
    if (isOptional && isRecord(value)) break;
    const isRest = signature.hasRest && values.length === signature.parameters.length - 1;
    // For a JSON parameter, an array is a single JSON value rather than a list of values.
    const isSpread = isWord(value) || argument.encoding !== undefined || (isRest && at === given.length);
    if (argument.multiple !== true || !isSpread) values.push(given[at++]);
    else {
      // The list's elements are passed as separate arguments, as in hset(key, field, value).
      const end = isRest ? given.length : at + widthOf(argument);
      if (isRest && beginsWithCount(signature, given, at))
        throw invalidCall(signature, `takes an array for ${argument.name}, and no number of elements`);
      values.push(grouped(given.slice(at, end), argument));
      at = end;
    }
  }
  const options = given[at] ?? NO_OPTIONS;
  if (given.length > at + 1 || !isRecord(options)) throw surplusError(signature, given.slice(at));
  for (const name in options) if (!signature.options.has(name)) throw unknownOptionError(signature, name, options);
  return { values, options };
}

function isNumeral(value: unknown): boolean {
  return typeof value === 'string' ? /^\d+$/.test(value) : typeof value === 'number' || typeof value === 'bigint';
}

/**
 * Returns true if the trailing list, which starts at `given[start]`, includes the element count that the method adds
 * itself, as in `zdiffstore('d', 2, 'a', 'b')` or `httl('h', 'FIELDS', 1, 'f')`. That count would be treated as an
 * element.
 */
function beginsWithCount({ parts, command }: Signature, given: readonly unknown[], start: number): boolean {
  if (parts.at(-2)?.kind !== 'count' || command.isScript) return false;
  const before = parts.at(-3)!;
  const hasToken = before.kind === 'word';
  if (hasToken && String(given[start]).toUpperCase() !== before.word) return false;
  const countAt = hasToken ? start + 1 : start;
  return isNumeral(given[countAt]) && Number(given[countAt]) === given.length - countAt - 1;
}

function widthOf(argument: MethodArgument): number {
  return argument.type === 'block' && !isOpenBlock(argument) ? argument.arguments!.length : 1;
}

function grouped(words: unknown[], argument: MethodArgument): unknown[] {
  const width = widthOf(argument);
  if (width === 1) return words;
  if (nameInPair(argument) === 1) return [{ score: words[0], value: words[1] }];
  const groups: unknown[] = [];
  for (let at = 0; at < words.length; at += width) groups.push(words.slice(at, at + width));
  return groups;
}

function addOption(
  words: unknown[],
  argument: MethodArgument,
  value: unknown,
  signature: Signature,
  all: Fields,
): void {
  const { token, qualifies } = argument;
  if (argument.type === 'pure-token') {
    if (value !== true) throw invalidCall(signature, `takes true or false for ${argument.name}`);
    if (qualifies === undefined) words.push(token);
    else if (qualifies.some((name) => isSet(all[name]))) words.splice(-1, 0, token);
    else throw invalidCall(signature, `takes ${argument.name} only with ${qualifies.join(' or ')}`);
  } else if (argument.multipleToken === true) {
    for (const one of elementsOf(argument, value, signature)) {
      words.push(token);
      addElement(words, argument, one, signature);
    }
  } else {
    if (token !== undefined) words.push(token);
    if (argument.multiple === true) addList(words, argument, value, signature);
    else addElement(words, argument, value, signature);
  }
}

/** Adds all elements of a list, and returns their number. */
function addList(words: unknown[], argument: MethodArgument, list: unknown, signature: Signature): number {
  let count = 0;
  for (const element of elementsOf(argument, list, signature)) {
    addElement(words, argument, element, signature);
    count++;
  }
  return count;
}

function elementsOf(argument: MethodArgument, list: unknown, signature: Signature): Iterable<unknown> {
  if (isWord(list)) return [list];
  const nameAt = nameInPair(argument);
  if (nameAt === 1 && (isMap(list) || isRecord(list))) return scoredMembers(list, signature);
  if (typeof list === 'object' && list !== null && Symbol.iterator in list) return list as Iterable<unknown>;
  if (widthOf(argument) === 1 || !isRecord(list)) throw invalidCall(signature, `takes a list for ${argument.name}`);
  return nameAt === 0 ? Object.entries(list) : [list];
}

/**
 * Normalizes sorted set members to `{ value, score }` objects. Accepts a Map or object from member to score, such as `{
 * ada: 10 }`, or a single `{ value: 'ada', score: 10 }`.
 */
function scoredMembers(scores: Fields | ReadonlyMap<unknown, unknown>, signature: Signature): unknown[] {
  if (isMap(scores)) return Array.from(scores, ([value, score]) => ({ value, score }));
  const fields = scores as Fields;
  const entries = Object.entries(fields);
  if (Object.hasOwn(fields, 'score')) {
    if (Object.hasOwn(fields, 'value') && typeof fields['value'] !== 'number' && typeof fields['score'] === 'number')
      return [fields];
    // Reject an object such as { score: 100, member: '42' }. It was meant as one member, but its property names would
    // become members.
    if (entries.length === 2 || entries.some(([, score]) => typeof score !== 'number'))
      throw invalidCall(
        signature,
        "takes a member as { score: 1, value: 'name' }. For a member named score, pass a Map",
      );
  }
  return entries.map(([value, score]) => ({ value, score }));
}

/** Appends one argument, or all arguments of a block. */
function addElement(words: unknown[], argument: MethodArgument, value: unknown, signature: Signature): void {
  const inner = argument.arguments;
  if (argument.type === 'block' && isCount(inner![0], inner![1])) {
    const countAt = words.push(0) - 1;
    const elements = addList(words, inner![1], value, signature);
    words[countAt] = inner![0].name === 'nargs' ? words.length - countAt - 1 : elements;
  } else if (argument.type === 'block' && !isOpenBlock(argument)) {
    const parts = partsOf(argument, value, signature);
    for (let i = 0; i < parts.length; i++) {
      if (inner![i].token !== undefined) words.push(inner![i].token);
      words.push(wordOf(inner![i], parts[i], signature));
    }
  } else if (inner !== undefined && Array.isArray(value)) {
    for (const word of value)
      if (argument.takesVectorField && isRecord(word)) words.push(...vectorWords(word, signature));
      else words.push(word);
  } else words.push(wordOf(argument, value, signature));
}

/**
 * Returns the fields of a block that is given as an array or an object. Throws if the number of fields is wrong, which
 * would shift all following arguments. A score and member pair cannot be an array, because Redis and Object.entries
 * order the pair differently.
 */
function partsOf(block: MethodArgument, value: unknown, signature: Signature): unknown[] {
  const inner = block.arguments!;
  if (Array.isArray(value) && value.length === inner.length && nameInPair(block) !== 1) return value;
  const names = inner.map(propertyOf);
  // Also accept a GEOSEARCH result, whose longitude and latitude are nested in `coordinates`.
  const parts = isRecord(value)
    ? names.map((name) => (name in value ? value : Object(value['coordinates']))[name])
    : [];
  if (parts.length > 0 && !parts.includes(undefined)) return parts;
  const asArray = nameInPair(block) === 1 ? '' : ` or [${names.join(', ')}]`;
  throw invalidCall(signature, `takes { ${names.join(', ')} }${asArray} for ${block.name}`);
}

function wordOf({ type, encoding, name }: MethodArgument, value: unknown, signature: Signature): unknown {
  if (encoding === 'attributes' && typeof value === 'string')
    throw invalidCall(signature, `takes its ${name} as an object, not as text`);
  if (encoding !== undefined) return encoding === 'attributes' && value === null ? '' : jsonText(value);
  if (type !== 'double') return value;
  if (typeof value === 'bigint' && !Number.isSafeInteger(Number(value)))
    throw invalidCall(signature, `would round ${value}, because ${name} is a floating-point number`);
  // Convert the double to a string here. Request.add rejects large numbers as possibly rounded integers, which does not
  // apply to a double.
  return Number.isFinite(value) ? String(value) : value;
}

/**
 * Returns true if `value` is a single command argument: a Uint8Array, or any non-object except undefined. Returns false
 * for null, arrays and option objects.
 */
export function isWord(value: unknown): boolean {
  return typeof value === 'object' ? isUint8Array(value) : value !== undefined;
}

/**
 * Returns true for a plain object, including one from another realm. Returns false for a Date, a promise or an
 * iterable.
 */
function isRecord(value: unknown): value is Fields {
  return Object.prototype.toString.call(value) === '[object Object]' && !(Symbol.iterator in (value as object));
}
