/** Derives the command flags that the gate checks from the flags in a script's shebang line. */

import type { Args } from '../../../resp/args.ts';
import type { CommandInfo } from '../../api/spec/command-info.ts';
import { FLAG } from '../../api/spec/spec.ts';
import { scriptHeader } from '../../scripting/script-header.ts';
import type { ScriptRuntime } from '../../scripting/script-runtime.ts';
import { shaOfArgument } from '../../scripting/script-sha.ts';

const NO_WRITES = 'no-writes';

/**
 * Returns a command's flags, adjusted for its script. A script with the flag `no-writes` loses `may_replicate`, so
 * CLIENT PAUSE WRITE does not delay it. A script that declares flags but not `no-writes` gains `write`, so an EXEC that
 * contains it is rejected as a whole whenever writes are rejected.
 */
export function flagsWithScript(runtime: ScriptRuntime, command: CommandInfo, args: Args): number {
  const { isScript, flagBits } = command;
  if (!isScript || (flagBits & FLAG.may_replicate) === 0) return flagBits;
  const isReadOnly = declaresNoWrites(runtime, command, args);
  if (isReadOnly === undefined) return flagBits;
  return isReadOnly ? flagBits & ~FLAG.may_replicate : flagBits | FLAG.write;
}

/** Returns whether the script has the flag `no-writes`, or undefined if it declares no flags or does not exist. */
function declaresNoWrites(runtime: ScriptRuntime, { spec }: CommandInfo, args: Args): boolean | undefined {
  if (spec.runsScript === 'function') return runtime.libraries.find(args, 1)?.flags.includes(NO_WRITES);
  const header =
    spec.runsScript === 'sha1'
      ? runtime.headerOf(shaOfArgument(args, 1))
      : scriptHeader(args.buf.subarray(args.starts[1], args.ends[1]));
  return typeof header === 'object' && header.exists ? header.flags.includes(NO_WRITES) : undefined;
}
