/** The setting `rename-command`. */

import { renamedCommands } from '../../config/settings-codec-security.ts';
import type { CommandTable } from '../../engine/api/command.ts';

/** Returns the command table with the renames of `setting` (`rename-command`) applied. Does not modify `all`. */
export function commandsNamedBy(all: CommandTable, setting: string): CommandTable {
  if (setting === '') return all;
  const commands = all.copy();
  renameCommands(commands, setting);
  return commands;
}

/** Renames commands, in order. Returns null, or the first error and the index of its rename. */
export function renameCommands(commands: CommandTable, setting: string): { index: number; errorText: string } | null {
  for (const [index, [name, newName]] of renamedCommands(setting).entries()) {
    const errorText = commands.rename(name, newName);
    if (errorText !== null) return { index, errorText };
  }
  return null;
}
