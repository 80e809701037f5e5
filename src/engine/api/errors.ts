/** Error replies shared by several command families, worded as in Redis 7.2. The first word is the error code. */

import { FatalAllocationError, isAllocationFailure, isError, stackOf } from '../../env/thrown.ts';
import { type Args, ArgumentTooLongError } from '../../resp/args.ts';
import { RUNS } from '../scripting/script-store.ts';
import { CommandError } from './command-error.ts';

export const ERR = {
  CROSS_REGION: "CROSSSLOT Keys in request don't belong to the same region",
  WRONGTYPE: 'WRONGTYPE Operation against a key holding the wrong kind of value',
  BAD_SLOT: 'ERR Invalid or out of range slot',
  SYNTAX: 'ERR syntax error',
  NOT_INTEGER: 'ERR value is not an integer or out of range',
  NOT_FLOAT: 'ERR value is not a valid float',
  OUT_OF_RANGE: 'ERR value is out of range',
  NO_SUCH_KEY: 'ERR no such key',
  NO_SUCH_INDEX: 'ERR index out of range',
  NO_SUCH_STREAM:
    'ERR The XGROUP subcommand requires the key to exist. Note that for CREATE you may want to use the MKSTREAM ' +
    'option to create an empty stream automatically.',
  DB_INDEX: 'ERR DB index is out of range',
  /** The data uses more memory than `maxmemory`. */
  OVER_MAXMEMORY: "OOM command not allowed when used memory > 'maxmemory'.",
  /** The memory of this shard is full, although `maxmemory` may allow more. */
  OOM: 'OOM not enough memory is left in the shard of this key',
  NO_BUFFER: 'OOM the system has no memory for this request or its reply',
  /**
   * The records of one operation exceed the journal's in-memory capacity. They must all fit at once, because they are
   * published together.
   */
  JOURNAL_FULL:
    'ERR the changes of this command, transaction or script exceed the AOF buffer limit (about 3 GB per shard)',
  STRING_TOO_LONG: 'ERR string exceeds maximum allowed size (proto-max-bulk-len)',
  OFFSET_RANGE: 'ERR offset is out of range',
  OVERFLOW: 'ERR increment or decrement would overflow',
  NOT_POSITIVE: 'ERR value is out of range, must be positive',
} as const;

/** Returns the error for an invalid expiry time. `commandName` must be in lower case. */
export function invalidExpireTime(commandName: string): string {
  return `ERR invalid expire time in '${commandName}' command`;
}

/**
 * Returns the error reply for an exception in the command `name`, which has changed no data. Rethrows a
 * FatalAllocationError.
 */
export function exceptionError(name: string, error: unknown): string {
  if (error instanceof FatalAllocationError) throw error;
  if (error instanceof CommandError) return error.message;
  if (error instanceof ArgumentTooLongError) return `ERR ${error.message}`;
  if (isAllocationFailure(error)) return ERR.NO_BUFFER;
  return `ERR internal error in ${name}: ${isError(error) ? error.message : String(error)}`;
}

/**
 * Returns the log message for an exception in the command `name`. It includes the stack trace, except for an allocation
 * failure, which is not a bug.
 */
export function exceptionLogText(name: string, error: unknown): string {
  if (isAllocationFailure(error)) return `Out of memory in ${name}: the system refused an allocation`;
  return `Internal error in ${name}: ${stackOf(error)}`;
}

/** Returns the error for arguments that satisfy the subcommand's arity but that its handler does not accept. */
export function wrongFormError(args: Args, container: string): string {
  const name = args.textPrefix(1, 128).replace(/[\r\n]/g, ' ');
  return `ERR unknown subcommand or wrong number of arguments for '${name}'. Try ${container} HELP.`;
}

/** Returns the error that other clients get while a slow script runs. `kind` is a value of RUNS. */
export function busyError(kind: number): string {
  const verb = kind === RUNS.function ? 'FUNCTION' : 'SCRIPT';
  return `BUSY Redis is busy running a script. You can only call ${verb} KILL or SHUTDOWN NOSAVE.`;
}
