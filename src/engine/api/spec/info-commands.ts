/** The commands of INFO commandstats. */
import type { InfoCommand } from '../../stats/info-source.ts';
import type { CommandDirectory } from './command-info.ts';

/**
 * Cache of the results. A CommandDirectory is immutable, and grouping its commands costs more than all default INFO
 * sections together.
 */
const grouped = new WeakMap<CommandDirectory, readonly InfoCommand[]>();

/** Returns each displayed command name with its command ids. Hidden subcommands are counted under their container. */
export function infoCommands(directory: CommandDirectory): readonly InfoCommand[] {
  let shown = grouped.get(directory);
  if (shown === undefined) {
    const byName = Map.groupBy(directory.byId, (command) => command.shownName);
    shown = [...byName].map(([name, commands]) => ({ name, ids: commands.map((command) => command.id) }));
    grouped.set(directory, shown);
  }
  return shown;
}
