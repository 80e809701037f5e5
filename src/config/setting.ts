/**
 * The `Setting` type and the functions with which the core and the features define their settings. README.md explains
 * how to add a setting.
 */
import type { Codec, ParseContext, SettingValue } from './settings-codec.ts';
import { EnumCodec, IntegerCodec, Refusal, TextCodec, YesNoCodec } from './settings-codec.ts';

export interface SettingOptions {
  /** A second name. CONFIG GET lists both. */
  readonly alias?: string;
  /** The name of this setting among the arguments of `loadmodule`, in upper case. */
  readonly moduleArgument?: string;
  /** The default when the server starts without a configuration file, if it differs from the normal default. */
  readonly defaultWithoutFile?: string;
  /**
   * True if some code reads the setting. Other settings are only accepted and displayed, and the log lists those that
   * differ from their default.
   */
  readonly implemented?: boolean;
  /** The setting can only be set at startup. CONFIG SET fails with "can't set immutable config". */
  readonly atStart?: boolean;
  /** CONFIG SET needs `enable-protected-configs`. */
  readonly isProtected?: boolean;
  /** CONFIG GET returns the setting only for its exact name, not for a pattern. */
  readonly isHidden?: boolean;
  /** Logs never show the value. */
  readonly isSecret?: boolean;
  /**
   * The name of a secret setting whose value is read at startup from the file that this setting specifies. CONFIG
   * REWRITE then omits the secret setting.
   */
  readonly fileOf?: string;
  /** The value is the path of a file or directory. CONFIG SET reloads it even if the path is unchanged. */
  readonly namesFile?: boolean;
  /** CONFIG SET replies only after the listening sockets have been updated to the new value. */
  readonly opensSockets?: boolean;
  /** Applying the setting only validates the new value and needs no latch, so the error can be returned within EXEC. */
  readonly isOnlyChecked?: boolean;
  /**
   * Applying the setting changes keys or data files, which restoring the old value may not undo. CONFIG SET therefore
   * applies it after the other settings.
   */
  readonly changesData?: boolean;
  /** The name of a yes/no setting that is set to yes at startup if this setting differs from its default. */
  readonly turnsOn?: string;
  /** If this setting is yes, clients choose their worker, so all workers run regardless of load. */
  readonly needsAllWorkers?: boolean;
  /** CONFIG SET fails with a LOADING error while the dataset is being loaded. */
  readonly notWhileLoading?: boolean;
  /**
   * The setting before which CONFIG GET and CONFIG REWRITE list this setting. By default they use the order of the
   * tables.
   */
  readonly listedBefore?: string;
  /** The setting is not available through CONFIG GET or CONFIG SET. */
  readonly fileOnly?: boolean;
  /** CONFIG REWRITE leaves the existing lines of this setting unchanged. */
  readonly keepsLines?: boolean;
  /**
   * The unimplemented feature that this setting requires. Specified for settings that change replies or that users rely
   * on for safety: any value other than the default then aborts startup, and CONFIG SET rejects it.
   */
  readonly missingFeature?: string;
  /**
   * Like `missingFeature`, for a feature without which clients and data are safe. CONFIG SET rejects a change, but a
   * configuration file still starts the server, with a warning.
   */
  readonly missingExtra?: string;
}

export interface Setting<N extends string = string> extends Omit<SettingOptions, 'defaultWithoutFile'> {
  readonly name: N;
  readonly codec: Codec;
  /**
   * The default, unless `defaultWithoutFile` applies. It usually equals Redis's default, so that an existing redis.conf
   * keeps its meaning.
   */
  readonly defaultValue: SettingValue;
  readonly defaultWithoutFile: SettingValue | undefined;
  /** Documentation for skein.conf, one to three sentences. */
  readonly text: string;
}

/**
 * An object type with one key per setting name in `List`. A feature merges it into FeatureSettings (settings-table.ts).
 */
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

/** Defines a setting with a custom codec. `defaultText` is the default value in configuration file syntax. */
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

/**
 * Returns the reason to reject `value` if it requires an unimplemented feature (`missingFeature`), or null if it is
 * accepted.
 */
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

/** Defines an enum setting whose value is one of `words`. `synonyms` maps an accepted word to its canonical form. */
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
/** Upper bounds of 64-bit settings. They are bigints because error messages print them exactly. */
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
  /**
   * If set, the empty string is an ordinary value. Otherwise it means "not set", and CONFIG REWRITE removes the line.
   */
  mayBeEmpty?: boolean;
  /** Returns the reason why the value is invalid, or null if it is valid. */
  check?: (value: string) => string | null;
}

/**
 * Defines a setting whose value is a byte string. The empty string means "not set", unless `options.mayBeEmpty` is
 * true.
 */
export function text<const N extends string>(name: N, defaultText: string, about: string, options?: TextOptions) {
  return custom(name, new TextCodec(options?.mayBeEmpty !== true, options?.check), defaultText, about, options);
}
