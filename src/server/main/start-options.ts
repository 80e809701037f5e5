/** Processes the command line: loads the settings, prints --version or --help, and daemonizes the server. */
import { existsSync, readFileSync } from 'node:fs';
import { basename, dirname, join, matchesGlob } from 'node:path';
import {
  informationWanted,
  type LoadedSettings,
  loadSettings,
  redactCommandLine,
  SettingsError,
  type SettingsSources,
  USAGE,
  unknownSubcommand,
} from '../../config/settings-parser.ts';
import type { SettingName } from '../../config/settings-table.ts';
import { supervisorOf } from '../../config/supervisor-of.ts';
import { REDIS_VERSION, SKEIN_VERSION } from '../../config/version.ts';
import type { CommandTable } from '../../engine/api/command.ts';
import { namesClosedDescriptor } from '../../env/descriptors/inherited.ts';
import { realDirectory, systemFiles } from '../../env/files.ts';
import { processHost } from '../../env/process-host.ts';
import { renameCommands } from '../threads/command-names.ts';
import { DAEMON_PID_FILE, filesOfParent, isDaemon, startDaemon } from './daemon.ts';

export interface StartSettings extends LoadedSettings {
  /**
   * The contents of the files that were read, by path, with `-` for standard input. A daemonized process gets them from
   * its parent, because a pipe can be read only once.
   */
  files: Map<string, Uint8Array>;
}

const NOT_INHERITED = 'the server has not inherited a file or a pipe with this descriptor';

/**
 * Returns the paths that match an absolute shell pattern. Throws SettingsError for a directory that cannot be read.
 * `fs.globSync` would take it for empty, and the server would start without the included password.
 */
export function expandPattern(pattern: string): string[] {
  const isLiteral = !/[*?[]/.test(pattern);
  const parents = isLiteral ? [] : expandPattern(dirname(pattern));
  try {
    if (isLiteral) return systemFiles.exists(pattern) ? [pattern] : [];
    const directories = parents.filter((parent) => realDirectory(parent) !== null);
    const paths = directories.flatMap((parent) => systemFiles.list(parent).map((name) => join(parent, name)));
    return paths.filter((path) => matchesGlob(basename(path), basename(pattern)));
  } catch (error) {
    throw new SettingsError(`Fatal error, can't list the config files in '${pattern}': ${(error as Error).message}`);
  }
}

const SOURCES: Omit<SettingsSources, 'readFile' | 'readStdin'> = {
  listFiles: (pattern) => expandPattern(pattern).sort(),
  directory: realDirectory,
  cwd: process.cwd(),
};

/**
 * Loads the settings from the command line. Returns null after printing --version or --help. Exits the process with
 * code 1 if the settings are invalid.
 */
export function prepareStart(
  args: readonly string[],
  commands: CommandTable,
  inherited: readonly number[] | null,
): StartSettings | null {
  const wanted = informationWanted(args);
  if (wanted === 'version')
    process.stdout.write(`Skein server v=${SKEIN_VERSION} redis=${REDIS_VERSION} node=${process.versions.node}\n`);
  if (wanted === 'help') process.stdout.write(USAGE);
  if (wanted !== null) return null;
  const refusal = unknownSubcommand(args, existsSync);
  if (refusal !== null) {
    process.stderr.write(`${refusal}\n`);
    process.exit(1);
  }
  // Hide secrets in the arguments by replacing the process title, which `ps` shows to every user of the machine.
  const title = redactCommandLine(args);
  if (title !== null) process.title = title;
  try {
    const files = isDaemon() ? filesOfParent() : new Map<string, Uint8Array>();
    const readFile = (path: string): Uint8Array => {
      if (namesClosedDescriptor(path, inherited)) throw new Error(NOT_INHERITED);
      if (!files.has(path)) files.set(path, readFileSync(path === '-' ? 0 : path));
      return files.get(path)!;
    };
    const loaded = loadSettings(args, { ...SOURCES, readFile, readStdin: () => readFile('-') });
    checkDescriptors(loaded, inherited);
    checkRenames(loaded, commands);
    return { ...loaded, files };
  } catch (error) {
    if (!(error instanceof SettingsError)) throw error;
    processHost.printError(error.message);
    return processHost.exit(1, error.message);
  }
}

/** Applies the setting `daemonize`. Returns only in the process that will run the server; the parent process exits. */
export async function enterBackground({ values, files }: StartSettings, inherited: readonly number[]): Promise<void> {
  const number = (name: SettingName): number => values.get(name) as number;
  if (number('daemonize') === 0 || supervisorOf({ number }, process.env) !== 'no') return;
  if (!isDaemon()) process.exit(await startDaemon(files, inherited));
  if (values.get('pidfile') === '') values.set('pidfile', DAEMON_PID_FILE);
}

/** Throws SettingsError if a setting such as `logfile` names a descriptor that the parent process has not passed. */
function checkDescriptors({ values, locations }: LoadedSettings, inherited: readonly number[] | null): void {
  for (const [name, value] of values)
    if (typeof value === 'string' && namesClosedDescriptor(value, inherited))
      throw new SettingsError(
        `${locations.get(name)?.at(-1)}: '${name} ${value}' cannot be applied: ${NOT_INHERITED}.`,
      );
}

/** Validates `rename-command`, which the workers apply later. Throws SettingsError. */
function checkRenames({ values, locations }: LoadedSettings, commands: CommandTable): void {
  const renames = values.get('rename-command') as string;
  if (renames === '') return;
  const refused = renameCommands(commands.copy(), renames);
  if (refused === null) return;
  const location = locations.get('rename-command')?.[refused.index];
  throw new SettingsError(`${location}: 'rename-command' cannot be applied: ${refused.errorText}.`);
}
