/**
 * What a setting is, and the functions with which the tables of the core and of features define them. README.md shows
 * how to add one.
 */
import type { Codec, ParseContext, SettingValue } from './settings-codec.ts';
import { EnumCodec, IntegerCodec, Refusal, TextCodec, YesNoCodec } from './settings-codec.ts';

export interface SettingOptions {
  /** A second name. CONFIG GET lists both. */
  readonly alias?: string;
  /** The name of this setting among the arguments of `loadmodule`, in upper case. */
  readonly moduleArgument?: string;
  /** Default of a server without a configuration file, if it differs. */
  readonly defaultWithoutFile?: string;
  /**
   * True if something reads it. All other settings are accepted and shown only, and the log names those that differ
   * from the default.
   */
  readonly implemented?: boolean;
  /** CONFIG SET refuses it ("immutable"). */
  readonly atStart?: boolean;
  /** CONFIG SET needs `enable-protected-configs`. */
  readonly isProtected?: boolean;
  /** Only its full name finds it in CONFIG GET, no pattern. */
  readonly isHidden?: boolean;
  /** Logs never show the value. */
  readonly isSecret?: boolean;
  /**
   * The name of a secret setting. The start reads its value from the file that this one names, and CONFIG REWRITE then
   * leaves it out.
   */
  readonly fileOf?: string;
  /** The value names a file or directory: CONFIG SET reads it again, even if the name stays the same. */
  readonly namesFile?: boolean;
  /** CONFIG SET answers when the sockets on which the server listens follow the new value. */
  readonly opensSockets?: boolean;
  /** Its effect only checks the new value and needs no latch, so EXEC can reply with the error. */
  readonly isOnlyChecked?: boolean;
  /** The name of a yes/no setting, which the start sets to yes if this one differs from its default. */
  readonly turnsOn?: string;
  /** With yes, clients choose their worker, so all workers run whatever the load is. */
  readonly needsAllWorkers?: boolean;
  /** CONFIG SET refuses it while data is loaded. */
  readonly notWhileLoading?: boolean;
  /**
   * The setting in front of which CONFIG GET and CONFIG REWRITE list it. Otherwise they follow the order of the tables.
   */
  readonly listedBefore?: string;
  /** CONFIG GET and SET do not know it. */
  readonly fileOnly?: boolean;
  /** CONFIG REWRITE keeps its lines as they are. */
  readonly keepsLines?: boolean;
  /**
   * The feature that it needs, if this version lacks it and the setting changes replies or protects users.
   * Any value but the default stops the start, and CONFIG SET refuses it.
   */
  readonly missingFeature?: string;
}

export interface Setting<N extends string = string> extends Omit<SettingOptions, 'defaultWithoutFile'> {
  readonly name: N;
  readonly codec: Codec;
  /** Redis's default. */
  readonly defaultValue: SettingValue;
  readonly defaultWithoutFile: SettingValue | undefined;
  /** Documentation for skein.conf, one to three sentences. */
  readonly text: string;
}

/** The names of a list of settings as members, which a feature merges into FeatureSettings (settings-table.ts). */
export type NamesOf<List extends readonly Setting[]> = Record<List[number]['name'], true>;

const NO_CONTEXT: ParseContext = {
  previous: '',
  starting: false,
  first: true,
  directory: (_base, path) => path,
};

/** Splits the value of a CONFIG SET into words. */
export function valueWords(codec: Codec, value: string): string[] {
  if (!codec.manyWords) return [value];
  return value === '' ? [] : value.split(' ');
}

/** Parses a value outside of a configuration file. Directories are not checked. */
export function parseAlone({ codec, defaultValue }: Pick<Setting, 'codec' | 'defaultValue'>, value: string) {
  return codec.parse(valueWords(codec, value), { ...NO_CONTEXT, previous: defaultValue });
}

/** Defines a setting with its own codec. `defaultText` is the default as a configuration file would have it. */
export function custom<const N extends string>(
  name: N,
  codec: Codec,
  defaultText: string,
  text: string,
  options: SettingOptions = {},
): Setting<N> {
  const read = (words: string, previous: SettingValue): SettingValue => {
    const value = parseAlone({ codec, defaultValue: previous }, words);
    if (value instanceof Refusal) throw new Error(`default of ${name}: ${value.reason}`);
    return value;
  };
  const defaultValue = read(defaultText, defaultText);
  const withoutFile = options.defaultWithoutFile;
  const defaultWithoutFile = withoutFile === undefined ? undefined : read(withoutFile, defaultValue);
  return { ...options, name, codec, defaultValue, defaultWithoutFile, text };
}

/** Returns why a valid value is refused if it needs a missing feature, or null if it is accepted. */
export function missingFeatureOf({ missingFeature, defaultValue }: Setting, value: SettingValue): string | null {
  return missingFeature === undefined || value === defaultValue ? null : `this version has no ${missingFeature}`;
}

const YES_NO = new YesNoCodec();

/** Defines a setting that is `yes` or `no`. `text` is its description. */
export function yesNo<const N extends string>(
  name: N,
  defaultText: 'yes' | 'no',
  text: string,
  options?: SettingOptions,
) {
  return custom(name, YES_NO, defaultText, text, options);
}

/** Defines a setting that is one of `words`. `synonyms` maps a word to the one that is shown instead. */
export function choice<const N extends string>(
  name: N,
  words: readonly string[],
  defaultText: string,
  text: string,
  options?: SettingOptions & { synonyms?: Record<string, string> },
) {
  return custom(name, new EnumCodec(words, options?.synonyms), defaultText, text, options);
}

export const INT_MIN = -(2 ** 31);
export const INT_MAX = 2 ** 31 - 1;
/** Limits of 64-bit settings. Error texts name them. */
export const LONG_MAX = 2n ** 63n - 1n;
export const ULONG_MAX = 2n ** 64n - 1n;

interface NumberOptions extends SettingOptions {
  unsigned?: boolean;
  clamp?: [number, number];
}

/** Defines an integer setting from `min` to `max`. */
export function integer<const N extends string>(
  name: N,
  defaultNumber: number,
  min: number,
  max: number | bigint,
  text: string,
  options?: NumberOptions,
) {
  const range = { min: BigInt(min), max: BigInt(max), unsigned: options?.unsigned, clamp: options?.clamp };
  return custom(name, new IntegerCodec(range), String(defaultNumber), text, options);
}

/** Defines a setting that is a number of bytes, with or without a unit: 1000, 64mb. */
export function size<const N extends string>(
  name: N,
  defaultText: string,
  min: number,
  max: number | bigint,
  text: string,
  options?: NumberOptions,
) {
  const range = { min: BigInt(min), max: BigInt(max), unsigned: options?.unsigned, clamp: options?.clamp };
  return custom(name, new IntegerCodec({ ...range, form: 'memory' }), defaultText, text, options);
}

interface TextOptions extends SettingOptions {
  /** If set, the empty text is an ordinary value. Otherwise it means "not set", and CONFIG REWRITE drops the line. */
  mayBeEmpty?: boolean;
  /** Returns why the value is refused, or null. */
  check?: (value: string) => string | null;
}

/** Defines a setting whose value is a byte string. It must not be empty, unless `options.mayBeEmpty` is set. */
export function text<const N extends string>(name: N, defaultText: string, about: string, options?: TextOptions) {
  return custom(name, new TextCodec(options?.mayBeEmpty !== true, options?.check), defaultText, about, options);
}
