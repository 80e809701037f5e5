/** Converts the options of createServer into settings. */
// Imported for its side effect: the feature list adds the features' settings to the settings table.
import '../features/list.ts';
import { readFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join, resolve } from 'node:path';
import { readSecretFiles } from '../config/secret-files.ts';
import { missingFeatureOf, type Setting } from '../config/setting.ts';
import {
  EnumCodec,
  IntegerCodec,
  type ParseContext,
  Refusal,
  type SettingValue,
  YesNoCodec,
} from '../config/settings-codec.ts';
import { AddressesCodec, PercentilesCodec } from '../config/settings-codec-lists.ts';
import { type LoadedSettings, similarSettingHint } from '../config/settings-parser.ts';
import { SETTINGS, type SettingName, settingByName } from '../config/settings-table.ts';
import { fromByteString, toByteString } from '../config/settings-words.ts';
import { makeServerDirectory, realDirectory } from '../env/files.ts';
import { randomHex } from '../env/random.ts';
import { NO_JOURNAL, THREADS_SHARE_FILES } from '../env/runtime.ts';
import { NO_DIRECTORY_PREFIX } from '../server/persistence/data-directory.ts';
import { skeinError } from './errors.ts';
import { type ExplicitSettings, isPath } from './join/shared-settings.ts';
import type { ServerSettings } from './server-settings.ts';

/**
 * The defaults that differ from those of a standalone server without a configuration file. With these defaults no file
 * is written.
 */
const DEFAULTS = {
  appendonly: 'no',
  save: '',
  shards: 1,
  'max-workers': 1,
  bind: '127.0.0.1',
  supervised: 'no',
  'io-backend': 'node',
};
/**
 * Settings that an embedded server rejects. It always has one worker, on the application's event loop, and the
 * application itself handles signals and notifies the init system.
 */
export const UNSUPPORTED_WHEN_EMBEDDED: readonly string[] = [
  ...['workers', 'min-workers', 'max-workers', 'worker-idle-time', 'io-backend'],
  ...['shutdown-on-sigterm', 'shutdown-on-sigint', 'supervised', 'daemonize'],
];
/** The default of `dir`: a nonexistent directory with an unguessable name, so that no data is loaded from it. */
const NO_DIRECTORY = join(tmpdir(), NO_DIRECTORY_PREFIX + randomHex(8));

/** Returns true if `name` starts with `raft`, whether or not such a setting exists. */
export function isForRaft(name: string): boolean {
  return name.startsWith('raft');
}

/**
 * Builds the settings from the defaults, `options`, and the settings `inherited` from the previous owner of the
 * directory, in increasing precedence. Throws SKEIN_INVALID_OPTION if an option is unknown or has an invalid value.
 */
export function settingsOf(options: ServerSettings, inherited: ExplicitSettings = []): LoadedSettings {
  const values = new Map<SettingName, SettingValue>();
  for (const { name, defaultWithoutFile, defaultValue } of SETTINGS)
    values.set(name, defaultWithoutFile ?? defaultValue);
  values.set('port', 0);
  values.set('dir', toByteString(NO_DIRECTORY));
  const locations = new Map<SettingName, string[]>();
  for (const given of [DEFAULTS, options])
    for (const [name, value] of Object.entries(given)) {
      if (value === undefined) continue;
      const setting = settingByName(name);
      if (setting === undefined)
        throw skeinError('SKEIN_INVALID_OPTION', `Unknown option '${name}'${similarSettingHint(name)}`);
      if (given === options && UNSUPPORTED_WHEN_EMBEDDED.includes(setting.name))
        throw skeinError('SKEIN_INVALID_OPTION', `An embedded server does not support the setting '${name}'`);
      if (isForRaft(setting.name))
        throw skeinError(
          'SKEIN_INVALID_OPTION',
          'An embedded server cannot be a member of a Raft group: start it as a process',
        );
      values.set(setting.name, parse(setting, value, values));
      if (given === options) locations.set(setting.name, [`option ${name}`]);
    }
  for (const [name, value] of inherited) {
    if (!values.has(name))
      throw skeinError('SKEIN_INVALID_OPTION', `The previous owner's setting ${name} is not supported`);
    values.set(name, value);
    locations.set(name, [`option ${name}`]);
  }
  const [secretError] = readSecretFiles(values, (path) => readFileSync(path));
  if (secretError !== undefined) throw skeinError('SKEIN_INVALID_OPTION', secretError);
  if (values.get('cluster-enabled') === 1)
    throw skeinError(
      'SKEIN_INVALID_OPTION',
      'An embedded server cannot be a node of a cluster: start it as a process, or use cluster-ports',
    );
  if (keepsDataByDefault(locations, values)) values.set('appendonly', 1);
  if (values.get('appendonly') === 1 && !THREADS_SHARE_FILES) throw skeinError('SKEIN_UNSUPPORTED_RUNTIME', NO_JOURNAL);
  const keepsFiles = values.get('appendonly') === 1 || values.get('save') !== '';
  if (keepsFiles && !locations.has('dir'))
    throw skeinError('SKEIN_INVALID_OPTION', 'The settings appendonly and save require the setting dir');
  const isImplemented = ({ name, implemented, defaultValue }: Setting<SettingName>): boolean =>
    implemented === true || !locations.has(name) || values.get(name) === defaultValue;
  const withoutEffect = SETTINGS.filter((setting) => !isImplemented(setting)).map(({ name }) => name);
  return { values, configFile: '', withoutEffect, mentioned: new Set(locations.keys()), locations };
}

/**
 * Returns true if `appendonly` defaults to yes. That is the case if `dir` is given, because the application then
 * expects its data to survive a restart. A replica is exempt, because it gets its data from the master. Save points
 * replace the AOF only on runtimes that cannot write an AOF. Otherwise an application that added `save` later would
 * start without its data.
 */
function keepsDataByDefault(
  given: ReadonlyMap<SettingName, unknown>,
  values: ReadonlyMap<SettingName, SettingValue>,
): boolean {
  if (!THREADS_SHARE_FILES && given.has('save')) return false;
  return given.has('dir') && !given.has('appendonly') && values.get('replicaof') === '';
}

/** The words that `false` stands for, besides `no`. */
const WORDS_FOR_FALSE: Partial<Record<SettingName, string>> = { port: '0', requirepass: '' };

function parse(
  setting: Setting<SettingName>,
  given: unknown,
  values: ReadonlyMap<SettingName, SettingValue>,
): SettingValue {
  const { name, codec } = setting;
  let value = values.get(name) as SettingValue;
  for (const [i, text] of linesOf(setting, given).entries()) {
    const path = toByteString(text !== '' && isPath(setting) ? resolve(text) : text);
    const context: ParseContext = { previous: value, starting: true, first: i === 0, directory: madeDirectory };
    const parsed = codec.parse(codec.manyWords ? wordsOf(path) : [path], context);
    const refusal = parsed instanceof Refusal ? parsed.reason : missingFeatureOf(setting, parsed);
    if (refusal !== null) throw invalidValue(setting, refusal);
    value = parsed as SettingValue;
  }
  return value;
}

/** Converts an option's value to the text of one or several lines of a configuration file. */
function linesOf(setting: Setting<SettingName>, given: unknown): string[] {
  const { codec } = setting;
  if (!Array.isArray(given)) return [textOf(setting, given)];
  if (!codec.manyWords && given.length !== 1) throw invalidValue(setting, 'it takes one value, not an array');
  const texts = Array.from(given, (one) => textOf(setting, one));
  // A later line of these settings would replace the earlier ones, so their elements form one line.
  const isOneLine = texts.length > 0 && (codec instanceof AddressesCodec || codec instanceof PercentilesCodec);
  return isOneLine ? [texts.join(' ')] : texts;
}

/** Converts a value to text. Throws for a value that only an accident can produce, such as NaN or `dir: ''`. */
function textOf(setting: Setting<SettingName>, given: unknown): string {
  const { name, codec } = setting;
  if (given === false && name in WORDS_FOR_FALSE) return WORDS_FOR_FALSE[name]!;
  if (typeof given === 'boolean') {
    if (codec instanceof YesNoCodec || codec instanceof EnumCodec) return given ? 'yes' : 'no';
    throw invalidValue(setting, `${given} is not a valid value. To use the default, omit the option`);
  }
  if (typeof given === 'string') {
    if (given.trim() !== '' || (name !== 'dir' && !(codec instanceof IntegerCodec))) return given;
    throw invalidValue(setting, 'the value is empty. To use the default, omit the option');
  }
  if (typeof given !== 'bigint' && !Number.isFinite(given))
    throw invalidValue(setting, 'the value must be a string, a finite number or a boolean');
  // As octal digits, a number below 600 would deny the owner access. It is a mode as `fs.chmod` takes it: 0o660 is 432.
  const isMode = name === 'unixsocketperm' && (given as number) <= 0o777;
  return (given as number).toString(isMode ? 8 : 10);
}

/** Splits a value at whitespace. Quotes have no meaning, except that `""` is an empty word. */
function wordsOf(text: string): string[] {
  const words = text.split(/[ \t\r\n]+/).filter((word, i) => i > 0 || word !== '');
  return words.map((word) => (word === '""' ? '' : word));
}

function invalidValue({ name }: Setting, reason: string): Error {
  return skeinError('SKEIN_INVALID_OPTION', `Setting ${name}: ${reason}`);
}

function madeDirectory(_: string, path: string): string | null {
  const base = resolve(fromByteString(path));
  makeServerDirectory(base);
  const found = realDirectory(base);
  return found === null ? null : toByteString(found);
}
