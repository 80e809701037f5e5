/**
 * The lines about modules in a configuration of Redis 8 or Redis Stack. Skein loads no module, but these lines must not
 * stop its start: the log says what has no effect. Any other module still does, because it may guard the data.
 */
import type { Setting } from './setting.ts';
import { SETTINGS, type SettingName } from './settings-table.ts';

/** How a configuration names a module. */
export interface ModuleLines {
  /** It fits the name of the module's file, in lower case and without its directory. */
  readonly file?: RegExp;
  /** It fits the names of the module's settings, in lower case. Skein may have some of them. */
  readonly settings?: RegExp;
  /** What Skein does not have of it. */
  readonly lacks?: string;
}

const modules: ModuleLines[] = [
  { file: /^redistimeseries\./, settings: /^ts-/, lacks: 'time series' },
  { file: /^redisgears\./, settings: /^redisgears_2\./, lacks: 'triggers and functions in JavaScript' },
  { file: /^rediscompat\./ },
];

/** Registers, for this thread, a module whose commands a feature provides. */
export function addModuleLines(lines: ModuleLines): void {
  modules.push(lines);
}

interface ModuleLine {
  /** The settings that the arguments stand for. */
  readonly settings: [name: SettingName, value: string][];
  /** The parts of the line that have no effect, as texts for the log. */
  readonly ignored: string[];
}

/** Parses the words after `loadmodule`. Returns null if the module is not known. */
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

/** Returns true if this is named like a setting of a known module; case does not matter. */
export function isModuleSetting(name: string): boolean {
  return modules.some(({ settings }) => settings?.test(name.toLowerCase()));
}
