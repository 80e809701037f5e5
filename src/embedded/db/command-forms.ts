/** Classifies commands for `Db`: which commands have methods, which can run synchronously, and which are rejected. */
import type { Command } from '../../engine/api/command.ts';
import { FLAG } from '../../engine/api/spec/spec.ts';
import { COMMANDS } from '../../features/list.ts';
import { Args } from '../../resp/args.ts';
import { RequestReader } from '../../resp/request-reader.ts';
import { skeinError } from '../errors.ts';
import type { Request } from './request.ts';

/**
 * The commands of the `connection` group that do not depend on the caller's connection. All other commands of that
 * group read or modify the state of that connection.
 */
const STATELESS = /^(ping|echo|client\|(list|kill|pause|unpause|unblock|help))$/;
/** Commands that switch a connection into a special mode, such as a monitor feed or a replication stream. */
const TAKES_CONNECTION = /^(monitor|p?sync|replconf|asking|readonly|readwrite|script\|debug)$/;
/** Administrative commands that never involve another thread, and so reply immediately. */
const ANSWERED_IMMEDIATELY = /^(config\|(get|resetstat)|client\|list|(slowlog|commandlog|latency)\|.*)$/;
/** Commands that get a typed method although they access no keys. */
const WITHOUT_KEYS = /^(s?publish|pubsub\|.*|wait|waitaof|script\|(load|exists|flush)|function\|(list|dump))$/;

/** Creates the SKEIN_MUST_WAIT error for a synchronous call that would have to wait. `reason` completes "… because". */
export function mustWait(reason: string): Error {
  return skeinError(
    'SKEIN_MUST_WAIT',
    `The call was not executed because ${reason}. Use db.async, which returns promises`,
  );
}

/** Returns true if the command requires a dedicated connection, because it uses or changes connection state. */
export function needsConnection({ spec, parent, fullName }: Command): boolean {
  const { group } = parent?.spec ?? spec;
  if (group === 'connection') return !STATELESS.test(fullName);
  return group === 'transactions' || spec.forSubscribers === true || TAKES_CONNECTION.test(fullName);
}

/** Returns true if the command has a typed method. */
export function hasMethod(command: Command): boolean {
  const { spec, flagBits, fullName } = command;
  const isInternal = (flagBits & (FLAG.admin | FLAG.asking)) !== 0 || spec.docFlags?.includes('syscmd') === true;
  if (
    isInternal ||
    spec.name === 'help' ||
    spec.movesKeys === true ||
    spec.group === 'cluster' ||
    needsConnection(command)
  )
    return false;
  return command.usesData || WITHOUT_KEYS.test(fullName);
}

/** Returns true if the command may change data. */
export function mayWrite(command: Command): boolean {
  return command.isWrite || (command.isScript && (command.flagBits & FLAG.readonly) === 0);
}

/** Returns true if the reply comes from another thread or server, also inside a transaction. */
export function isAnsweredLater({ flagBits, fullName, spec, run }: Command): boolean {
  return run !== null ? spec.movesKeys === true : (flagBits & FLAG.admin) !== 0 && !ANSWERED_IMMEDIATELY.test(fullName);
}

/** Returns true if the command blocks only with the option BLOCK, as XREAD does. */
export function blocksOnRequest({ spec }: Command): boolean {
  return spec.arguments?.some(({ token }) => token === 'BLOCK') === true;
}

/** Returns true if the request is a single command that may block with its arguments. */
export function mayBlock({ command, args }: Pick<Request, 'command' | 'args'>): boolean {
  if (command === null || (command.flagBits & FLAG.blocking) === 0) return false;
  if (!blocksOnRequest(command)) return true;
  // Look for the BLOCK option only. Skip the names after GROUP and STREAMS, which could also be spelled "block".
  for (let i = 1; i < args.count && !args.equalsIgnoreCase(i, 'streams'); i++) {
    if (args.equalsIgnoreCase(i, 'block')) return true;
    if (args.equalsIgnoreCase(i, 'group')) i += 2;
  }
  return false;
}

/** Returns true if the request may change data or other state of the server, or may publish a message. */
export function hasSideEffects(request: Request): boolean {
  const { command, writes, frames } = request;
  return writes || !(frames > 1 ? commandsOf(request) : [command]).every(changesNothing);
}

function changesNothing(command: Command | null): boolean {
  const flagBits = command?.flagBits ?? 0;
  return (flagBits & FLAG.readonly) !== 0 || (flagBits & (FLAG.may_replicate | FLAG.admin)) === 0;
}

/** Returns the command of each frame of a request, or null for one that is unknown. */
export function commandsOf({ buf, end }: Request): (Command | null)[] {
  const reader = new RequestReader();
  reader.authenticated = true;
  const args = new Args();
  const commands: (Command | null)[] = [];
  // Stop at a frame that cannot be parsed. The server will also reject it.
  for (let pos = 0; pos < end && (pos = reader.read(buf, pos, end, args)) >= 0;)
    commands.push(COMMANDS.lookupOwn(args));
  return commands;
}
