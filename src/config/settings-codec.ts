/**
 * Codecs parse the value of a setting from the words of a line, and format it for CONFIG GET and CONFIG REWRITE.
 * Yes/no, choices, integers and sizes are numbers; all other values are byte strings.
 */
import { errnoOf, errnoText } from '../env/files.ts';
import { isSystemError } from '../env/thrown.ts';
import { memoryText, parseLooseInteger, parseMemory, parseStrictInteger, quoteWord } from './settings-words.ts';

export type SettingValue = number | string;

/** The reason why a value is rejected. Uses Redis's wording if Redis also rejects the value. */
export class Refusal {
  readonly reason: string;
  constructor(reason: string) {
    this.reason = reason;
  }
}

export interface ParseContext {
  /**
   * The old value. Settings with several parts (client-output-buffer-limit) keep the parts that a line does not name.
   */
  previous: SettingValue;
  /**
   * True while the configuration file and command-line options are parsed at startup. Repeated lines then append to a
   * list.
   */
  starting: boolean;
  /** True for the first occurrence of this setting during startup, which replaces the default. */
  first: boolean;
  /** Returns the absolute path of a directory that is given relative to `base`, or null if it does not exist. */
  directory(base: string, path: string): string | null;
}

/** A line for CONFIG REWRITE. */
export interface RewriteLine {
  words: string;
  /** True if the line is written even if the file has no line for the setting. */
  force: boolean;
}

export interface Codec {
  readonly kind: 'number' | 'text';
  /** False if the value is exactly one word. */
  readonly manyWords: boolean;
  /** How many numbers `writeNumbers` writes. */
  readonly numberCount: number;
  /** The allowed values, for the documentation. */
  readonly accepts: string;
  parse(words: string[], context: ParseContext): SettingValue | Refusal;
  format(value: SettingValue): string;
  /** Returns the lines for a file, without the name. The list is empty if the file needs no line. */
  rewrite(value: SettingValue, defaultValue: SettingValue): RewriteLine[];
  /**
   * Writes the numeric components of a string value to `into`, starting at index `at`, so that hot paths need not parse
   * the string.
   */
  writeNumbers(value: SettingValue, into: Float64Array, at: number): void;
}

/** The base of codecs whose value is one number in the shared store. */
export abstract class NumberCodec implements Codec {
  readonly kind = 'number';
  readonly manyWords: boolean = false;
  readonly numberCount = 0;
  abstract readonly accepts: string;
  abstract parse(words: string[], context: ParseContext): number | Refusal;
  abstract format(value: SettingValue): string;
  rewrite(value: SettingValue, defaultValue: SettingValue): RewriteLine[] {
    return [{ words: this.format(value), force: value !== defaultValue }];
  }
  writeNumbers(): void {}
}

/** Parses `yes` to 1 and `no` to 0, in any case. */
export class YesNoCodec extends NumberCodec {
  readonly accepts = 'yes | no';
  parse(words: string[]): number | Refusal {
    const word = words[0].toLowerCase();
    if (word === 'yes') return 1;
    if (word === 'no') return 0;
    return new Refusal("argument must be 'yes' or 'no'");
  }
  format(value: SettingValue): string {
    return value === 1 ? 'yes' : 'no';
  }
}

/**
 * Parses `yes` and `no`, and treats any list of `parts` as `yes`. Redis can enable these parts individually; Skein
 * enables all or none.
 */
export class YesNoOrPartsCodec extends YesNoCodec {
  override readonly manyWords = true;
  readonly #parts: readonly string[];
  constructor(parts: readonly string[]) {
    super();
    this.#parts = parts;
  }
  override parse(words: string[]): number | Refusal {
    const isList = words.length > 0 && words.every((word) => this.#parts.includes(word.toLowerCase()));
    return isList ? 1 : super.parse([words.join(' ')]);
  }
}

/** Parses one word of a list. The value is its index. */
export class EnumCodec extends NumberCodec {
  readonly words: readonly string[];
  readonly #synonyms: Readonly<Record<string, string>>;
  readonly accepts: string;
  constructor(words: readonly string[], synonyms: Readonly<Record<string, string>> = {}) {
    super();
    this.words = words;
    this.#synonyms = synonyms;
    this.accepts = words.join(' | ');
  }
  parse(words: string[]): number | Refusal {
    const word = words[0].toLowerCase();
    const index = this.words.findIndex((one) => one.toLowerCase() === word);
    if (index < 0) return new Refusal(`argument(s) must be one of the following: ${this.words.join(', ')}`);
    const synonym = this.#synonyms[word];
    return synonym === undefined ? index : this.words.indexOf(synonym);
  }
  format(value: SettingValue): string {
    return this.words[value as number];
  }
}

/** Parses several words of a list. Bit i of the value is word i; `none` is the word for 0. */
export class FlagsCodec extends NumberCodec {
  override readonly manyWords = true;
  readonly accepts: string;
  readonly #none: string;
  readonly #words: readonly string[];
  readonly #check: (has: (word: string) => boolean) => string | null;
  constructor(none: string, words: readonly string[], check: (has: (word: string) => boolean) => string | null) {
    super();
    this.#none = none;
    this.#words = words;
    this.#check = check;
    this.accepts = `${none} | any of ${words.join(', ')}`;
  }
  parse(words: string[]): number | Refusal {
    let bits = 0;
    // A single quoted argument may contain several flags.
    const given = words.length === 1 ? words[0].split(' ') : words;
    for (const word of given.length === 0 ? [''] : given) {
      const lowered = word.toLowerCase();
      if (lowered === this.#none) continue;
      const index = this.#words.indexOf(lowered);
      if (index < 0) {
        const all = [this.#none, ...this.#words].join(', ');
        return new Refusal(`argument(s) must be one of the following: ${all}`);
      }
      bits |= 1 << index;
    }
    const errorText = this.#check((word) => (bits & (1 << this.#words.indexOf(word))) !== 0);
    return errorText === null ? bits : new Refusal(errorText);
  }
  format(value: SettingValue): string {
    const bits = value as number;
    if (bits === 0) return this.#none;
    return this.#words.filter((_, index) => (bits & (1 << index)) !== 0).join(' ');
  }
}

export type IntegerForm = 'integer' | 'memory' | 'octal' | 'memory or percent';

export interface IntegerRange {
  min: bigint;
  max: bigint;
  /** True if Redis compares it as an unsigned number, so that -1 is very large. */
  unsigned?: boolean;
  form?: IntegerForm;
  /** Values outside this range (but within `min` and `max`) are accepted and clamped to it. */
  clamp?: [number, number];
}

/** Parses integers, sizes in bytes, octal numbers, and sizes or percentages (which are negative values). */
export class IntegerCodec extends NumberCodec {
  readonly #range: IntegerRange;
  readonly #form: IntegerForm;
  readonly accepts: string;
  constructor(range: IntegerRange) {
    super();
    this.#range = range;
    this.#form = range.form ?? 'integer';
    const radix = this.#form === 'octal' ? 8 : 10;
    this.accepts = `${this.#form} ${range.min.toString(radix)}..${range.max.toString(radix)}`;
  }
  parse(words: string[]): number | Refusal {
    const parsed = this.#read(words[0]);
    if (parsed instanceof Refusal) return parsed;
    const errorText = this.#outside(parsed);
    if (errorText !== null) return new Refusal(errorText);
    const value = Number(parsed);
    const clamp = this.#range.clamp;
    return clamp === undefined ? value : Math.min(Math.max(value, clamp[0]), clamp[1]);
  }
  #read(word: string): bigint | Refusal {
    if (this.#form === 'integer') {
      return parseStrictInteger(word) ?? new Refusal("argument couldn't be parsed into an integer");
    }
    if (this.#form === 'octal') {
      return parseLooseInteger(word, 8) ?? new Refusal("argument couldn't be parsed as an octal number");
    }
    const bytes = parseMemory(word);
    if (bytes !== null) return this.#range.unsigned ? bytes : BigInt.asIntN(64, bytes);
    if (this.#form === 'memory') return new Refusal('argument must be a memory value');
    const percent = word.endsWith('%') ? parseStrictInteger(word.slice(0, -1)) : null;
    if (percent === null || percent < 0n) return new Refusal('argument must be a memory or percent value');
    return -percent;
  }
  #outside(parsed: bigint): string | null {
    const { min, max, unsigned } = this.#range;
    if (this.#form === 'memory or percent' && parsed < 0n) {
      return parsed < min ? `percentage argument must be less or equal to ${-min}` : null;
    }
    const value = unsigned ? BigInt.asUintN(64, parsed) : parsed;
    if (value >= min && value <= max) return null;
    const radix = this.#form === 'octal' ? 8 : 10;
    return `argument must be between ${min.toString(radix)} and ${max.toString(radix)} inclusive`;
  }
  format(value: SettingValue): string {
    const number = value as number;
    if (this.#form === 'octal') return number.toString(8);
    if (this.#form === 'memory or percent' && number < 0) return `${-number}%`;
    return this.#exact(number).toString();
  }
  override rewrite(value: SettingValue, defaultValue: SettingValue): RewriteLine[] {
    const force = value !== defaultValue;
    const isSize = this.#form === 'memory' || (this.#form === 'memory or percent' && (value as number) >= 0);
    return [{ words: isSize ? memoryText(this.#exact(value as number)) : this.format(value), force }];
  }
  /**
   * Converts a value to a bigint, capped at the setting's maximum. A double cannot represent the 64-bit maximums
   * exactly, so they are stored rounded up.
   */
  #exact(value: number): bigint {
    const exact = BigInt(value);
    return exact > this.#range.max ? this.#range.max : exact;
  }
}

/**
 * The base class of codecs whose value is a normalized string, by default of several words. `writeNumbers` does nothing
 * unless overridden.
 */
export abstract class WordsCodec implements Codec {
  readonly kind = 'text';
  readonly manyWords: boolean = true;
  readonly numberCount: number = 0;
  abstract readonly accepts: string;
  abstract parse(words: string[], context: ParseContext): string | Refusal;
  format(value: SettingValue): string {
    return value as string;
  }
  abstract rewrite(value: SettingValue, defaultValue: SettingValue): RewriteLine[];
  writeNumbers(_value: SettingValue, _into: Float64Array, _at: number): void {}
}

/** Parses any text. */
export class TextCodec extends WordsCodec {
  override readonly manyWords = false;
  readonly accepts = 'text';
  /** True if CONFIG REWRITE drops the line of an empty text. */
  readonly #emptyIsUnset: boolean;
  readonly #check: ((value: string) => string | null) | undefined;
  constructor(emptyIsUnset: boolean, check?: (value: string) => string | null) {
    super();
    this.#emptyIsUnset = emptyIsUnset;
    this.#check = check;
  }
  parse(words: string[]): string | Refusal {
    const errorText = this.#check?.(words[0]) ?? null;
    return errorText === null ? words[0] : new Refusal(errorText);
  }
  rewrite(value: SettingValue, defaultValue: SettingValue): RewriteLine[] {
    // Omit the line only if the default is also empty; otherwise a restart would restore the default.
    if (value === '' && this.#emptyIsUnset && defaultValue === '') return [];
    return [{ words: quoteWord(value as string), force: value !== defaultValue }];
  }
}

/** Parses the path of an existing directory, and makes it absolute. */
export class DirectoryCodec extends WordsCodec {
  override readonly manyWords = false;
  readonly accepts = 'path of a directory';
  parse(words: string[], context: ParseContext): string | Refusal {
    // An empty path would resolve to the base directory. Redis rejects it with this text.
    if (words[0] === '') return new Refusal('No such file or directory');
    try {
      return context.directory(context.previous as string, words[0]) ?? new Refusal('No such file or directory');
    } catch (error) {
      // Only a failed lookup is a refusal. If the library cannot create the directory, its caller gets that error.
      if (!isSystemError(error) || !error.syscall?.endsWith('stat')) throw error;
      return new Refusal(errnoText(errnoOf(error)).replace(/^./, (first) => first.toUpperCase()));
    }
  }
  rewrite(value: SettingValue): RewriteLine[] {
    return [{ words: quoteWord(value as string), force: true }];
  }
}
