/**
 * Makes random calls of the typed methods of `server.db`, each together with the command that it must mean. The words
 * come straight from the description of the arguments, so they do not depend on the code that encodes the call.
 */
import { isCount, isOpenBlock, nameInPair, propertyOf, type Signature } from '../../../src/embedded/db/signature.ts';
import type { MethodArgument } from '../../../src/embedded/db/values/method-arguments.ts';
import { poolOf, valueFrom } from '../fuzz/argument-values.ts';
import type { Payloads, Words } from '../fuzz/sample-keys.ts';
import type { SeededChoice } from './seeded-choice.ts';

/** It shows which words have become keys, and which arguments. */
export const SCRIPT = "return {KEYS, ARGV, KEYS[1] and redis.call('APPEND', KEYS[1], 'x')}";

export interface MethodCall {
  /** The name of the method, or `call`. */
  readonly method: string;
  readonly given: unknown[];
  /** Strings are latin1. */
  readonly words: Words;
}

/** Returns a word as a program would pass it: ASCII as a string, other bytes as a Buffer. */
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
  /** What was chosen for each argument that occurs. */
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
      // The option for a block whose first element has the word is a copy of that block.
      const [, block] = [...values].find(([one]) => one.type === 'block' && one.name === argument.name) ?? [];
      const value = values.get(argument) ?? (argument.type === 'block' ? block : undefined);
      return value === undefined ? [] : [[name, value]];
    });
    if (options.length > 0) given.push(Object.fromEntries(options));
    else while (given.length > 0 && given.at(-1) === undefined) given.pop();
    return { method: signature.name, given, words: this.words };
  }

  /** Returns the value of a parameter in one of the ways in which it can be written. */
  private spelled(argument: MethodArgument): unknown[] {
    const value = this.values.get(argument);
    if (argument.multiple !== true || value === undefined || argument.type === 'oneof' || isOpenBlock(argument))
      return [value];
    const list = value as unknown[][];
    if (argument.encoding !== undefined) return list;
    const asObject = (parts: unknown[]) =>
      Object.fromEntries(parts.map((one, i) => [propertyOf(argument.arguments![i]), one]));
    // A score and its member cannot be an array.
    const asList =
      argument.type === 'block' && (nameInPair(argument) === 1 || this.choice.chance(0.3)) ? list.map(asObject) : list;
    if (this.choice.chance(0.5)) return [asList];
    if (list.length === 1 || (this.signature.hasRest && argument.type !== 'block')) return list.flat();
    const nameAt = nameInPair(argument);
    // An object has each name once, and puts numeric names first.
    const names = new Set(
      list.map((pair) => pair[nameAt]).filter((name) => typeof name === 'string' && /^\D/.test(name)),
    );
    const hasTextScore = nameAt === 1 && list.some(([score]) => typeof score !== 'number');
    if (nameAt < 0 || hasTextScore || names.size < list.length) return [asList];
    return [Object.fromEntries(list.map((pair) => [pair[nameAt], pair[1 - nameAt]]))];
  }

  /** Returns the values of the arguments, without the counts. */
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
    // An extreme number can ask for a reply or a value of any size.
    return valueFrom(pool, choice, argument.type === 'string' && pool.extreme.includes('HYLL') ? 0.1 : 0);
  }
}
