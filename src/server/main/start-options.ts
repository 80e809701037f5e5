/** Processes the command line: loads the settings, prints --version or --help, and daemonizes the server. */
import { existsSync, globSync, readFileSync } from 'node:fs';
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
import { realDirectory } from '../../env/files.ts';
import { renameCommands } from '../threads/command-names.ts';
import { DAEMON_PID_FILE, isDaemon, startDaemon } from './daemon.ts';

export interface StartSettings extends LoadedSettings {
  /** The configuration read from standard input, which a daemonized process needs too. */
  stdin: Uint8Array;
}

const SOURCES: Omit<SettingsSources, 'readStdin'> = {
  readFile: (path) => readFileSync(path),
  listFiles: (pattern) => globSync(pattern).sort(),
  directory: realDirectory,
  cwd: process.cwd(),
};

/**
 * Loads the settings from the command line. Returns null after printing --version or --help. Exits the process with
 * code 1 if the settings are invalid.
 */
export function prepareStart(args: readonly string[], commands: CommandTable): StartSettings | null {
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
    let stdin = new Uint8Array();
    const loaded = loadSettings(args, { ...SOURCES, readStdin: () => (stdin = readFileSync(0)) });
    checkRenames(loaded, commands);
    return { ...loaded, stdin };
  } catch (error) {
    if (!(error instanceof SettingsError)) throw error;
    process.stderr.write(`${error.message}\n`);
    process.exit(1);
  }
}

/** Applies the setting `daemonize`. Returns only in the process that will run the server; the parent process exits. */
export async function enterBackground({ values, stdin }: StartSettings): Promise<void> {
  const number = (name: SettingName): number => values.get(name) as number;
  if (number('daemonize') === 0 || supervisorOf({ number }, process.env) !== 'no') return;
  if (!isDaemon()) process.exit(await startDaemon(stdin));
  if (values.get('pidfile') === '') values.set('pidfile', DAEMON_PID_FILE);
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
