/** The commands of INFO commandstats. */
import type { InfoCommand } from '../stats/info-source.ts';
import type { CommandTable } from './command.ts';

/** Returns each shown command name with its ids. Hidden subcommands count for their container. */
export function infoCommands({ byId: commands }: CommandTable): InfoCommand[] {
  const byName = Map.groupBy(commands, (command) => command.shownName);
  return [...byName].map(([name, commands]) => ({ name, ids: commands.map((command) => command.id) }));
}
