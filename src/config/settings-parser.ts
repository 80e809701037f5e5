/**
 * Reads the settings at startup in the same order as Redis: the configuration file, then standard input (`-`), then
 * command-line options (`--name value …`). They are concatenated into one text with continuous line numbers, and later
 * lines override earlier ones.
 */
import { resolve } from 'node:path';
import { isModuleSetting, parseModuleLine } from './module-lines.ts';
import { nearestWord } from './nearest-word.ts';
import { readSecretFiles } from './secret-files.ts';
import { missingFeatureOf } from './setting.ts';
import type { ParseContext, SettingValue } from './settings-codec.ts';
import { Refusal } from './settings-codec.ts';
import type { SettingName } from './settings-table.ts';
import { SETTINGS, settingByName } from './settings-table.ts';
import { fromByteString, quoteWord, splitComment, splitWords, toByteString, trimLine } from './settings-words.ts';
import { fileText, lineHint, linesOf } from './typed-files.ts';

/** The file system operations that the parser needs. */
export interface SettingsSources {
  /** Returns the bytes of a file. Throws like fs.readFileSync. */
  readFile(path: string): Uint8Array;
  readStdin(): Uint8Array;
  /** Returns the files that match a shell pattern, sorted. */
  listFiles(pattern: string): string[];
  /** Returns the real path of a directory, or null if it does not exist. */
  directory(absolutePath: string): string | null;
  /** Working directory of the process. */
  cwd: string;
}

export interface LoadedSettings {
  values: Map<SettingName, SettingValue>;
  /** Absolute path of the configuration file, or ''. */
  configFile: string;
  /**
   * What was configured but has no effect in this version: unimplemented settings with a non-default value, and module
   * directives.
   */
  withoutEffect: string[];
  /** The settings that were specified explicitly, even if with their default value. */
  mentioned: ReadonlySet<SettingName>;
  /** For each setting, the source locations (file and line) of the lines that changed its value. */
  locations: ReadonlyMap<SettingName, readonly string[]>;
}

/** A configuration error that aborts startup. `message` is the complete text to print to standard error. */
export class SettingsError extends Error {}

interface CommandLine {
  /** The configuration file path as given on the command line, or '' if there is none. */
  configFile: string;
  stdin: boolean;
  /** The options as lines of a configuration file. */
  options: string;
}

/** Matches `--name=value`. Redis rejects `--port=7000` and `-p 7000`; Skein accepts both, as most other programs do. */
const NAME_AND_VALUE = /^--([\w-]+)=(.*)$/s;

function isOption(arg: string): boolean {
  return arg.startsWith('--');
}

/**
 * Splits the command line into the configuration file and the options. `args` excludes the node executable and the
 * script path.
 */
export function parseCommandLine(args: readonly string[]): CommandLine {
  const line: CommandLine = { configFile: '', stdin: false, options: '' };
  let i = 0;
  if (args.length > 0 && !args[0].startsWith('-')) line.configFile = args[i++];
  // The argument after a bare `--name` is that option's value, even if it begins with --.
  let nameMayFollow = true;
  for (; i < args.length; i++) {
    const next = i + 1 < args.length ? args[i + 1] : undefined;
    const isPort: boolean = nameMayFollow && args[i] === '-p' && /^\d+$/.test(next ?? '');
    const arg: string = isPort ? '--port' : toByteString(args[i]);
    if (arg === '-' && (i === 0 || next === undefined)) {
      line.stdin = true;
    } else if (nameMayFollow && NAME_AND_VALUE.test(arg)) {
      const [, name, value] = NAME_AND_VALUE.exec(arg)!;
      line.options += `${line.options === '' ? '' : '\n'}${name} ${quoteWord(value)} `;
    } else if (isOption(arg) && nameMayFollow) {
      if (line.options !== '') line.options += '\n';
      line.options += `${arg.slice(2)} `;
      const nameAlone = splitWords(arg)?.length === 1;
      nameMayFollow = !nameAlone;
      // The option --save without a value means --save "".
      if (nameAlone && arg.toLowerCase() === '--save' && (next === undefined || isOption(next))) {
        line.options += '""';
        nameMayFollow = true;
      }
    } else {
      line.options += `${quoteWord(arg)} `;
      nameMayFollow = true;
    }
  }
  return line;
}

/**
 * Returns the command line with the values of secret settings redacted, or null if it contains no secret setting.
 * `args` excludes the node executable and the script path.
 */
export function redactCommandLine(args: readonly string[]): string | null {
  const { configFile, options } = parseCommandLine(args);
  const lines = options.split('\n').map((line) => splitWords(line) ?? []);
  const isSecret = ([name = '']: string[]): boolean => settingByName(name)?.isSecret === true;
  if (!lines.some(isSecret)) return null;
  const shown = lines.map((words) =>
    fromByteString(`--${isSecret(words) ? `${words[0]} (redacted)` : words.join(' ')}`),
  );
  return ['skein', configFile, ...shown].filter(Boolean).join(' ');
}

/** Obsolete settings that Redis or Valkey still accepts and ignores. */
const OBSOLETE_SETTINGS = [
  'list-max-ziplist-entries',
  'list-max-ziplist-value',
  'lua-replicate-commands',
  'events-per-io-thread',
];

const SYSTEM_ERRORS: Record<string, string> = {
  ENOENT: 'No such file or directory',
  EACCES: 'Permission denied',
  EISDIR: 'Is a directory',
  ENOTDIR: 'Not a directory',
};

/**
 * Loads all settings for these command-line arguments. Throws SettingsError. With a configuration file, the defaults
 * are those of Redis. Without a file, the defaults suit a quick start: an AOF in ./data, and local connections only.
 */
export function loadSettings(args: readonly string[], sources: SettingsSources): LoadedSettings {
  // An unset shell variable must not start a server without its configuration, and so without its password.
  if (args[0] === '') throw new SettingsError("Fatal error, can't open config file '': the path is empty");
  const line = parseCommandLine(args);
  const embedded = line.configFile === '' && !line.stdin;
  const configFile = line.configFile === '' ? '' : resolve(sources.cwd, line.configFile);
  const start = new SettingsLoader(sources, embedded);
  let text = configFile === '' ? '' : start.read(configFile);
  const fileLines = linesOf(text).length - (/[\r\n]$/.test(text) ? 1 : 0);
  if (line.stdin) text += start.read('-');
  if (line.options !== '') text += `\n${line.options}`;
  const origin = (number: number): string =>
    configFile !== '' && number <= fileLines
      ? `${configFile}, line ${number}`
      : line.stdin
        ? 'input or options'
        : 'options';
  start.readLines(text, origin);
  return start.finish(configFile);
}

const MAX_INCLUDE_DEPTH = 16;

class SettingsLoader {
  readonly #sources: SettingsSources;
  readonly #values = new Map<SettingName, SettingValue>();
  readonly #mentioned = new Set<SettingName>();
  readonly #locations = new Map<SettingName, string[]>();
  readonly #ignored = new Set<string>();
  /**
   * The error reports of all invalid lines, collected so that a single start attempt shows everything that must be
   * fixed.
   */
  readonly #errors: string[] = [];
  #depth = 0;

  constructor(sources: SettingsSources, embedded: boolean) {
    this.#sources = sources;
    for (const setting of SETTINGS)
      this.#values.set(
        setting.name,
        embedded ? (setting.defaultWithoutFile ?? setting.defaultValue) : setting.defaultValue,
      );
    // Make the default `dir` absolute, because later paths may be resolved against it.
    this.#values.set('dir', toByteString(resolve(sources.cwd, this.#values.get('dir') as string)));
  }

  /** Returns the text of a file, or of standard input if `path` is `-`. */
  read(path: string): string {
    try {
      return fileText(path === '-' ? this.#sources.readStdin() : this.#sources.readFile(path));
    } catch (error) {
      const code = (error as NodeJS.ErrnoException).code ?? '';
      const reason = SYSTEM_ERRORS[code] ?? (error as Error).message;
      throw new SettingsError(`Fatal error, can't open config file '${path}': ${reason}`);
    }
  }

  /**
   * Applies all lines and collects an error report for each invalid line. `origin` maps a line number to its source
   * location, for error messages.
   */
  readLines(text: string, origin: (line: number) => string): void {
    const lines = linesOf(text);
    for (let i = 0; i < lines.length; i++) {
      const trimmed = trimLine(lines[i]);
      if (trimmed === '' || trimmed.startsWith('#')) continue;
      const words = splitWords(splitComment(trimmed)[0]);
      const errorText =
        words === null ? 'Unbalanced quotes in configuration line' : this.#readLine(words, origin(i + 1));
      if (errorText !== null)
        this.#errors.push(lineReport(i + 1, trimmed, errorText + lineHint(trimmed), origin(i + 1)));
    }
  }

  /** Applies one configuration line. Returns null, or the reason why the line is invalid. */
  #readLine(words: string[], location: string): string | null {
    if (words.length === 0) return null;
    const name = words[0].toLowerCase();
    const rest = words.slice(1);
    const setting = settingByName(name);
    if (setting !== undefined) {
      if (!setting.codec.manyWords && rest.length !== 1) return 'wrong number of arguments';
      const value = setting.codec.parse(
        setting.codec.manyWords ? splitQuotedList(rest) : rest,
        this.#context(setting.name),
      );
      if (value instanceof Refusal) return value.reason;
      if (value !== this.#values.get(setting.name)) {
        this.#values.set(setting.name, value);
        const locations = this.#locations.get(setting.name);
        if (locations === undefined) this.#locations.set(setting.name, [location]);
        else locations.push(location);
      }
      this.#mentioned.add(setting.name);
      return null;
    }
    if (isModuleSetting(name) && rest.length > 0) {
      this.#ignored.add(name);
      return null;
    }
    if (OBSOLETE_SETTINGS.includes(name) && rest.length === 1) return null;
    if (name === 'include' && rest.length === 1) return this.#include(rest[0], location);
    if (name === 'loadmodule' && rest.length >= 1) return this.#loadModule(rest, location);
    if (name.includes('.'))
      return 'Module Configuration detected without loadmodule directive or no ApplyConfig call: aborting';
    if (name === 'sentinel') return 'sentinel directive while not in sentinel mode';
    return `Bad directive or wrong number of arguments${suggestion(name)}`;
  }

  #loadModule(words: string[], location: string): string | null {
    const line = parseModuleLine(words);
    if (line === null) return `Can't load module from ${words[0]}: native modules are not supported`;
    for (const part of line.ignored) this.#ignored.add(fromByteString(part));
    for (const [name, value] of line.settings) {
      // As in Redis, a setting's own line overrides the module argument, whichever comes first.
      const errorText = this.#mentioned.has(name) ? null : this.#readLine([name, value], location);
      if (errorText !== null) return `${name}: ${errorText}`;
    }
    return null;
  }

  #context(name: SettingName): ParseContext {
    const first = !this.#mentioned.has(name);
    return {
      previous: this.#values.get(name) as SettingValue,
      starting: true,
      first,
      directory: (base, path) => {
        // The first `dir` line is resolved against the working directory, not against the default `dir`, which may be
        // ./data.
        const from = first ? this.#sources.cwd : fromByteString(base);
        const found = this.#sources.directory(resolve(from, fromByteString(path)));
        return found === null ? null : toByteString(found);
      },
    };
  }

  #include(word: string, location: string): null {
    // Throw instead of collecting the error: a file that includes itself several times would otherwise take exponential
    // time.
    if (this.#depth >= MAX_INCLUDE_DEPTH)
      throw new SettingsError(`${location}: include directives are nested too deeply`);
    const path = fromByteString(word);
    // Resolve the path against `dir` if `dir` was set earlier, because Redis changes its working directory when it
    // reads `dir`.
    const base = fromByteString(this.#values.get('dir') as string);
    const from = this.#mentioned.has('dir') ? base : this.#sources.cwd;
    const files = /[*?[]/.test(path) ? this.#sources.listFiles(resolve(from, path)) : [resolve(from, path)];
    this.#depth++;
    for (const file of files) this.readLines(this.read(file), (line) => `${file}, line ${line}`);
    this.#depth--;
    return null;
  }

  /** Returns an error message for each setting whose value is valid but requires an unimplemented feature. */
  #unsupportedValueErrors(): string[] {
    const errors: string[] = [];
    for (const setting of SETTINGS) {
      const errorText = missingFeatureOf(setting, this.#values.get(setting.name) as SettingValue);
      if (errorText === null) continue;
      const location = this.#locations.get(setting.name)?.at(-1);
      errors.push(`${location}: '${setting.name}' cannot be applied: ${errorText}. Remove it to start without it.`);
    }
    return errors;
  }

  /** Returns the settings, or throws a SettingsError with all errors. */
  finish(configFile: string): LoadedSettings {
    for (const { name, turnsOn, defaultValue } of SETTINGS)
      if (turnsOn !== undefined && this.#values.get(name) !== defaultValue) this.#values.set(turnsOn as SettingName, 1);
    const secretErrors = readSecretFiles(this.#values, (path) => this.#sources.readFile(path));
    const errors = [...this.#errors, ...this.#unsupportedValueErrors(), ...secretErrors];
    if (errors.length > 0) throw new SettingsError((this.#errors.length > 0 ? HEADER : '') + joinReports(errors));
    const withoutEffect = SETTINGS.filter(
      (setting) =>
        !setting.implemented &&
        setting.missingFeature === undefined &&
        this.#mentioned.has(setting.name) &&
        this.#values.get(setting.name) !== setting.defaultValue,
    ).map((setting): string => setting.name);
    withoutEffect.push(...this.#ignored);
    return { values: this.#values, configFile, withoutEffect, mentioned: this.#mentioned, locations: this.#locations };
  }
}

/** Returns a hint to append to the error for an unknown setting name (the correct syntax or a similar name), or ''. */
function suggestion(name: string): string {
  return /^-|=/.test(name) ? '. Settings are written --name value' : similarSettingHint(name);
}

/** Returns ". Did you mean '…'?" with the setting name that is most similar to `name`, or '' if none is similar. */
export function similarSettingHint(name: string): string {
  const meant = nearestWord(
    name,
    SETTINGS.map((one) => one.name),
  );
  return meant === null ? '' : `. Did you mean '${meant}'?`;
}

/** Splits a single quoted argument that contains several words, as in `--save '3600 1'`. */
function splitQuotedList(words: string[]): string[] {
  return words.length === 1 && words[0].includes(' ') ? (splitWords(words[0]) ?? words) : words;
}

const HEADER = '\n*** FATAL CONFIG FILE ERROR (Skein) ***\n';
/** The maximum number of errors reported. A file with more errors is probably not a configuration file. */
const MAX_REPORTS = 50;

function lineReport(line: number, text: string, reason: string, origin: string): string {
  const excerpt = `Reading the configuration file, at line ${line}\n>>> '${fromByteString(text)}'`;
  return `${excerpt}\n${fromByteString(reason)}\n(${origin})`;
}

function joinReports(reports: readonly string[]): string {
  const more = reports.length > MAX_REPORTS ? [`There are ${reports.length - MAX_REPORTS} more errors.`] : [];
  return [...reports.slice(0, MAX_REPORTS), ...more].join('\n\n');
}

/** Returns whether the command line asks for the version or for help, or null if it asks for neither. */
export function informationWanted(args: readonly string[]): 'version' | 'help' | null {
  if (args[0] === '-v' || args[0] === '--version') return 'version';
  if (args[0] === '-h' || args[0] === '--help') return 'help';
  return null;
}

const SUBCOMMANDS = ['cli', 'check', 'tune', 'health', 'migrate', 'export', 'backup', 'restore'] as const;
/** The name of a tool that src/main.ts runs instead of the server. */
export type Subcommand = (typeof SUBCOMMANDS)[number];

/** Returns the error for a first argument that is neither a subcommand nor the name of an existing file, or null. */
export function unknownSubcommand(args: readonly string[], exists: (path: string) => boolean): string | null {
  const [name] = args;
  if (name === undefined || !/^[a-z-]+$/i.test(name) || name.startsWith('-') || exists(name)) return null;
  const meant = nearestWord(name, SUBCOMMANDS);
  const hint = meant === null ? "'skein' alone starts the server" : `Did you mean 'skein ${meant}'?`;
  return `'${name}' is neither a subcommand nor a configuration file. ${hint} (see skein --help)`;
}

export const USAGE = `Usage: skein [redis.conf] [--name value ...]   Start a server
       skein cli [command ...]                 Send commands to a server
       skein check <file or directory> ...     Verify append-only and RDB files
       skein tune [options]                    Find the fastest settings
       skein health [--live]                   Check whether a server is ready
       skein backup <file> | --follow <dir>    Back up a running server
       skein restore <backup> --dir <dir>      Restore a backup or an archive
       skein migrate --from | --to <url>       Move data between running servers
       skein export --rdb <file> --for <name>  Write a file for Redis or Valkey
       skein --version | --help

The configuration file has the format of redis.conf. "-" reads it from standard
input. Every setting can also be given as an option:
  skein --port 7000 --appendfsync always
  skein /etc/redis/redis.conf --loglevel verbose --workers 4
  skein -p 7000 --maxmemory=1gb
  echo 'port 7000' | skein -

Without a file, Skein writes an append-only file in ./data and accepts
connections from this machine only. All settings: see skein.conf.
More help: skein cli --help, and likewise for health, check,
tune, migrate and export
`;
