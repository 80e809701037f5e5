/**
 * The lines about modules in a configuration of Redis 8 or Redis Stack. Skein loads no module, but these lines must not
 * stop its start: the log says what has no effect. Any other module still does, because it may guard the data.
 */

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

/** Returns what of `loadmodule path args …` has no effect, for the log, or null if the module is not known. */
export function ignoredPartsOfModule([path, ...args]: readonly string[]): string[] | null {
  const name = path.split(/[\\/]/).at(-1)!;
  const module = modules.find(({ file }) => file?.test(name.toLowerCase()));
  if (module === undefined) return null;
  const parts = module.lacks === undefined ? [] : [`loadmodule ${name} (Skein lacks ${module.lacks})`];
  return args.length === 0 ? parts : [...parts, `the arguments of loadmodule ${name}`];
}

/** Returns true if this is named like a setting of a known module; case does not matter. */
export function isModuleSetting(name: string): boolean {
  return modules.some(({ settings }) => settings?.test(name.toLowerCase()));
}
