/** Finds and shortens the timeout of a blocking command, so that a command that is run again keeps its deadline. */

import { mustAllocate } from '../../../env/thrown.ts';
import type { Args } from '../../../resp/args.ts';
import type { CommandInfo } from './command-info.ts';

/** Longer timeouts are left as they are: they never expire, and the command may reject them as out of range. */
const MAX_SHORTENED_MS = 2 ** 40;
const MAX_TIMEOUT_BYTES = 64;

/** Returns the index of the timeout argument, or 0 if the command does not block with these arguments. */
export function timeoutIndex({ spec }: CommandInfo, args: Args): number {
  return spec.timeout?.find(args) ?? 0;
}

/**
 * Returns the arguments with `waitedMs` subtracted from the timeout, or `args` itself if nothing changes. At least 1 ms
 * remains, because 0 means no timeout. A timeout that is 0 or invalid is kept.
 */
export function afterWaiting(command: CommandInfo, args: Args, waitedMs: number): Args {
  const index = timeoutIndex(command, args);
  if (index === 0 || args.length(index) > MAX_TIMEOUT_BYTES) return args;
  const { unitMs } = command.spec.timeout!;
  const text = args.text(index);
  const timeoutMs = Math.ceil(Number(text) * unitMs);
  if (text !== text.trim() || !(timeoutMs > 0 && timeoutMs <= MAX_SHORTENED_MS)) return args;
  const leftMs = Math.max(Math.ceil(timeoutMs - waitedMs), 1);
  return leftMs === timeoutMs ? args : args.replaced(index, String(leftMs / unitMs));
}

/** Works like `afterWaiting`, for a caller that has no way to fail the command if memory is refused. */
export function resumedAfter(command: CommandInfo, args: Args, waitedMs: number): Args {
  return mustAllocate('a blocked command that runs again', () => afterWaiting(command, args, waitedMs));
}
