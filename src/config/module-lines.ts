/**
 * Handles the module directives in a Redis 8 or Redis Stack configuration. Skein loads no modules, but directives for
 * known modules must not prevent startup; those without effect are logged. An unknown module does prevent startup,
 * because it might be there to protect the data.
 */
import type { Setting } from './setting.ts';
import { SETTINGS, type SettingName } from './settings-table.ts';

/** Patterns that recognize the configuration directives of one module. */
export interface ModuleLines {
  /** Matches the module's file name, in lower case and without the directory. */
  readonly file?: RegExp;
  /** Matches the lower-case names of the module's settings. Skein may implement some of these settings. */
  readonly settings?: RegExp;
  /** The module's functionality that Skein does not support, for the log message. */
  readonly lacks?: string;
}

const modules: ModuleLines[] = [
  { file: /^redisgears\./, settings: /^redisgears_2\./, lacks: 'triggers and functions in JavaScript' },
  { file: /^rediscompat\./ },
];

/** Registers, for this thread, a module whose commands a feature provides. */
export function addModuleLines(lines: ModuleLines): void {
  modules.push(lines);
}

interface ModuleLine {
  /** The settings equivalent to the `loadmodule` arguments. */
  readonly settings: [name: SettingName, value: string][];
  /** The parts of the line that have no effect, as texts for the log. */
  readonly ignored: string[];
}

/** Parses the arguments of a `loadmodule` directive. Returns null if the module is unknown. */
export function parseModuleLine([path, ...args]: readonly string[]): ModuleLine | null {
  const fileName = path.split(/[\\/]/).at(-1)!;
  const module = modules.find(({ file }) => file?.test(fileName.toLowerCase()));
  if (module === undefined) return null;
  const line: ModuleLine = { settings: [], ignored: [] };
  if (module.lacks !== undefined) line.ignored.push(`loadmodule ${fileName} (Skein lacks ${module.lacks})`);
  const candidates = SETTINGS.filter(({ name }) => module.settings?.test(name));
  let hasUnknown = false;
  for (let i = 0; i < args.length; i++) {
    const setting = candidates.find(({ moduleArgument }) => moduleArgument === args[i].toUpperCase());
    if (setting === undefined) hasUnknown = true;
    else line.settings.push([setting.name, moduleArgumentValue(setting, args[++i] ?? '')]);
  }
  if (hasUnknown) line.ignored.push(`some arguments of loadmodule ${fileName}`);
  return line;
}

/** Converts the value of a module argument to the value of its setting: -1 for a maximum selects the default. */
export function moduleArgumentValue({ moduleArgument, codec, defaultValue }: Setting, value: string): string {
  return value === '-1' && moduleArgument?.startsWith('MAX') ? codec.format(defaultValue) : value;
}

/** Returns true if `name` matches the setting name pattern of a known module (case-insensitive). */
export function isModuleSetting(name: string): boolean {
  return modules.some(({ settings }) => settings?.test(name.toLowerCase()));
}
