/** The commands of INFO commandstats. */
import type { InfoCommand } from '../../stats/info-source.ts';
import type { CommandDirectory } from './command-info.ts';

/** A directory never changes, and grouping its commands costs more than all default sections of INFO. */
const grouped = new WeakMap<CommandDirectory, readonly InfoCommand[]>();

/** Returns each shown command name with its ids. Hidden subcommands count for their container. */
export function infoCommands(directory: CommandDirectory): readonly InfoCommand[] {
  let shown = grouped.get(directory);
  if (shown === undefined) {
    const byName = Map.groupBy(directory.byId, (command) => command.shownName);
    shown = [...byName].map(([name, commands]) => ({ name, ids: commands.map((command) => command.id) }));
    grouped.set(directory, shown);
  }
  return shown;
}
