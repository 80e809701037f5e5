/** Turns the command line into settings, or prints --version and --help, or starts the server in the background. */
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

/** What was read from standard input. A server in the background needs it again. */
let input: Uint8Array = new Uint8Array();

const SOURCES: SettingsSources = {
  readFile: (path) => readFileSync(path),
  readStdin: () => (input = readFileSync(0)),
  listFiles: (pattern) => globSync(pattern).sort(),
  directory: realDirectory,
  cwd: process.cwd(),
};

/**
 * Returns the settings, or null if the command line asked for information, which has been printed. Bad settings end the
 * process.
 */
export function prepareStart(args: readonly string[], commands: CommandTable): LoadedSettings | null {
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
  // The title replaces the arguments that `ps` shows to every user of the machine.
  const title = redactCommandLine(args);
  if (title !== null) process.title = title;
  try {
    const loaded = loadSettings(args, SOURCES);
    checkRenames(loaded, commands);
    return loaded;
  } catch (error) {
    if (!(error instanceof SettingsError)) throw error;
    process.stderr.write(`${error.message}\n`);
    process.exit(1);
  }
}

/** Carries out `daemonize`. It returns only in the process that is to be the server. */
export async function enterBackground({ values }: LoadedSettings): Promise<void> {
  const number = (name: SettingName): number => values.get(name) as number;
  if (number('daemonize') === 0 || supervisorOf({ number }, process.env) !== 'no') return;
  if (!isDaemon()) process.exit(await startDaemon(input));
  if (values.get('pidfile') === '') values.set('pidfile', DAEMON_PID_FILE);
}

/** Checks `rename-command`, which the workers carry out. */
function checkRenames({ values, locations }: LoadedSettings, commands: CommandTable): void {
  const renames = values.get('rename-command') as string;
  if (renames === '') return;
  const refused = renameCommands(commands.copy(), renames);
  if (refused === null) return;
  const location = locations.get('rename-command')?.[refused.index];
  throw new SettingsError(`${location}: 'rename-command' cannot be obeyed: ${refused.errorText}.`);
}
