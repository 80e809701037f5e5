/** The setting `rename-command`. */

import { renamedCommands } from '../../config/settings-codec-security.ts';
import type { CommandTable } from '../../engine/api/command.ts';

/** The commands by the names that clients of this server use. */
export function commandsNamedBy(all: CommandTable, setting: string): CommandTable {
  if (setting === '') return all;
  const commands = all.copy();
  renameCommands(commands, setting);
  return commands;
}

/** Renames commands, in order. Returns null, or the first problem and the index of its rename. */
export function renameCommands(commands: CommandTable, setting: string): { index: number; problem: string } | null {
  for (const [index, [name, newName]] of renamedCommands(setting).entries()) {
    const problem = commands.rename(name, newName);
    if (problem !== null) return { index, problem };
  }
  return null;
}
