/**
 * Generates random calls of the typed methods of `server.db`, each paired with the command that it must encode to. The
 * expected command is built directly from the argument specification, so it is independent of the encoder under test.
 */
import { isCount, isOpenBlock, nameInPair, propertyOf, type Signature } from '../../../src/embedded/db/signature.ts';
import type { MethodArgument } from '../../../src/embedded/db/values/method-arguments.ts';
import { poolOf, valueFrom } from '../fuzz/argument-values.ts';
import type { Payloads, Words } from '../fuzz/sample-keys.ts';
import type { SeededChoice } from './seeded-choice.ts';

/** A script whose reply shows which values were passed as KEYS and which as ARGV. */
export const SCRIPT = "return {KEYS, ARGV, KEYS[1] and redis.call('APPEND', KEYS[1], 'x')}";

export interface MethodCall {
  /** The name of the method, or `call`. */
  readonly method: string;
  readonly given: unknown[];
  /** The expected command name and arguments, as latin1 strings. */
  readonly words: Words;
}

/**
 * Converts a command argument to the value that a program would pass: a string if it is ASCII, and a Buffer otherwise.
 */
export function asValue(word: string): string | Buffer {
  return /[\x80-\xff]/.test(word) ? Buffer.from(word, 'latin1') : word;
}

export class CallMaker {
  private readonly choice: SeededChoice;
  private readonly payloads: Payloads;
  private readonly signature: Signature;
  private readonly keys: readonly string[];
  private readonly repeats: number;
  private readonly words: Words;
  /** The generated value of each argument that occurs in the call. */
  private readonly values = new Map<MethodArgument, unknown>();

  constructor(choice: SeededChoice, payloads: Payloads, signature: Signature, keys: readonly string[]) {
    this.choice = choice;
    this.payloads = payloads;
    this.signature = signature;
    this.keys = keys;
    this.repeats = choice.one([1, 1, 2, 3]);
    this.words = signature.command.fullName.toUpperCase().split('|');
  }

  make(): MethodCall {
    const { signature, values } = this;
    this.addAll(signature.arguments);
    const given = signature.parameters.flatMap(({ argument }) => this.spelled(argument));
    const options = [...signature.options.values()].flatMap(({ name, argument }) => {
      // If a block's token is on its first element, the option refers to a copy of the block, so the value is looked up
      // by name.
      const [, block] = [...values].find(([one]) => one.type === 'block' && one.name === argument.name) ?? [];
      const value = values.get(argument) ?? (argument.type === 'block' ? block : undefined);
      return value === undefined ? [] : [[name, value]];
    });
    if (options.length > 0) given.push(Object.fromEntries(options));
    else while (given.length > 0 && given.at(-1) === undefined) given.pop();
    return { method: signature.name, given, words: this.words };
  }

  /**
   * Returns the JavaScript arguments for one parameter, in a randomly chosen accepted form (array, rest arguments or
   * object).
   */
  private spelled(argument: MethodArgument): unknown[] {
    const value = this.values.get(argument);
    if (argument.multiple !== true || value === undefined || argument.type === 'oneof' || isOpenBlock(argument))
      return [value];
    const list = value as unknown[][];
    if (argument.encoding !== undefined) return list;
    const asObject = (parts: unknown[]) =>
      Object.fromEntries(parts.map((one, i) => [propertyOf(argument.arguments![i]), one]));
    // A score and member pair cannot be passed as an array, so it is always converted to an object.
    const asList =
      argument.type === 'block' && (nameInPair(argument) === 1 || this.choice.chance(0.3)) ? list.map(asObject) : list;
    if (this.choice.chance(0.5)) return [asList];
    if (list.length === 1 || (this.signature.hasRest && argument.type !== 'block')) return list.flat();
    const nameAt = nameInPair(argument);
    // The object form needs unique, non-numeric names, because an object drops duplicate keys and orders integer keys
    // first.
    const names = new Set(
      list.map((pair) => pair[nameAt]).filter((name) => typeof name === 'string' && /^\D/.test(name)),
    );
    const hasTextScore = nameAt === 1 && list.some(([score]) => typeof score !== 'number');
    if (nameAt < 0 || hasTextScore || names.size < list.length) return [asList];
    return [Object.fromEntries(list.map((pair) => [pair[nameAt], pair[1 - nameAt]]))];
  }

  /**
   * Appends the arguments in `all` to the expected command, and returns their values. Count arguments such as `numkeys`
   * are appended but not returned.
   */
  private addAll(all: readonly MethodArgument[]): unknown[] {
    const values: unknown[] = [];
    for (const [i, argument] of all.entries()) {
      if (!isCount(argument, all[i + 1])) values.push(this.add(argument, i > 0 && isCount(all[i - 1], argument)));
      else if (argument.name === 'nargs') this.words.push(String(this.repeats * (all[i + 1].arguments?.length ?? 1)));
      else this.words.push(...(argument.token === undefined ? [] : [argument.token]), String(this.repeats));
    }
    return values;
  }

  private add(argument: MethodArgument, isCounted = false): unknown {
    if (argument.optional && !isCounted && this.choice.chance(0.6)) {
      if (argument.defaultValue !== undefined) this.words.push(argument.token!, String(argument.defaultValue));
      return undefined;
    }
    const token = argument.token === undefined ? [] : [argument.token];
    if (argument.qualifies !== undefined) {
      if (!/^(MAXLEN|MINID)$/.test(this.words.at(-2)!)) return undefined;
      this.words.splice(-1, 0, ...token);
    } else if (!argument.multipleToken) this.words.push(...token);
    const elements = Array.from({ length: argument.multiple ? this.repeats : 1 }, () => {
      if (argument.multipleToken) this.words.push(...token);
      return this.addElement(argument);
    });
    const value = argument.multiple ? elements : elements[0];
    this.values.set(argument, value);
    return value;
  }

  private addElement(argument: MethodArgument): unknown {
    const { type, arguments: inner } = argument;
    if (type === 'pure-token') return true;
    if (type === 'block') {
      const start = this.words.length;
      const values = this.addAll(inner!);
      if (isOpenBlock(argument)) return this.words.slice(start).map(asValue);
      return isCount(inner![0], inner![1]) ? values[0] : values;
    }
    if (type === 'oneof') {
      const start = this.words.length;
      this.add(this.choice.one(inner!));
      return argument.multiple ? this.words.slice(start).map(asValue) : this.words[start];
    }
    const word = this.wordOf(argument);
    if (argument.encoding !== undefined) {
      const text = argument.encoding === 'attributes' ? `{"n":${word}}` : word;
      this.words.push(text);
      return JSON.parse(text);
    }
    this.words.push(word);
    const isNumeric = type === 'integer' || type === 'unix-time' || type === 'double';
    return isNumeric && String(Number(word)) === word ? Number(word) : asValue(word);
  }

  private wordOf(argument: MethodArgument): string {
    const { choice, payloads } = this;
    const { fullName, spec } = this.signature.command;
    if (argument.type === 'key') return choice.one(this.keys);
    if (argument.name === 'script') return SCRIPT;
    if (argument.name === 'sha1') return payloads.scriptSha;
    if (argument.name === 'serialized-value')
      return spec.group === 'scripting' ? payloads.libraries : choice.one(payloads.values);
    const pool = poolOf(fullName, argument);
    // Extreme values are used only for string arguments, because an extreme number can request an arbitrarily large
    // reply or value.
    const word = valueFrom(pool, choice, argument.type === 'string' && pool.extreme.includes('HYLL') ? 0.1 : 0);
    // The pool of timestamps contains `-`, which FILTER_BY_TS ignores but its declared type excludes.
    return argument.type === 'integer' && word === '-' ? '0' : word;
  }
}
