/** The commands of INFO commandstats. */
import type { InfoCommand } from '../../stats/info-source.ts';
import type { CommandDirectory } from './command-info.ts';

/** Returns each shown command name with its ids. Hidden subcommands count for their container. */
export function infoCommands({ byId: commands }: CommandDirectory): InfoCommand[] {
  const byName = Map.groupBy(commands, (command) => command.shownName);
  return [...byName].map(([name, commands]) => ({ name, ids: commands.map((command) => command.id) }));
}
