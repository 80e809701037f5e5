/** Requests on their way to the owner, and what may be done with each if the owner leaves without an answer. */
import type { Command } from '../../engine/api/command.ts';
import { FLAG } from '../../engine/api/spec/spec.ts';
import { commandsOf, mayBlock } from '../db/command-forms.ts';
import type { Request } from '../db/request.ts';

export const MULTI = Buffer.from('*1\r\n$5\r\nMULTI\r\n');
export const EXEC = Buffer.from('*1\r\n$4\r\nEXEC\r\n');

export interface Outgoing {
  readonly bytes: Buffer;
  /** The number of its replies. */
  readonly frames: number;
  readonly db: number;
  /**
   * `again`: it changes nothing, and is sent again. `once`: it runs under CLIENT ONCE, so the next owner knows whether
   * it has run. `never`: nobody can know, as with PUBLISH and BLPOP.
   */
  readonly repeat: 'again' | 'once' | 'never';
  /** What it does with the watched keys of its connection. */
  readonly watching: 'adds' | 'checks' | 'ends' | null;
}

/** Copies a request. */
export function outgoingOf(request: Request): Outgoing {
  const { frames, db, command } = request;
  const name = command?.fullName;
  const watching = frames > 1 ? 'checks' : name === 'watch' ? 'adds' : name === 'unwatch' ? 'ends' : null;
  return { bytes: request.copyBytes(), frames, db, repeat: repeatOf(request), watching };
}

function repeatOf(request: Request): Outgoing['repeat'] {
  const { command, writes, frames } = request;
  if (!writes) return (frames > 1 ? commandsOf(request) : [command]).every(changesNothing) ? 'again' : 'never';
  if (command === null || command.isScript) return 'once';
  return isLikeInTransaction(command) && !mayBlock(request) ? 'once' : 'never';
}

function changesNothing(command: Command | null): boolean {
  const flagBits = command?.flagBits ?? 0;
  return (flagBits & FLAG.readonly) !== 0 || (flagBits & (FLAG.may_replicate | FLAG.admin)) === 0;
}

/** Returns true if a command does the same alone and inside MULTI, which is how CLIENT ONCE runs it. */
function isLikeInTransaction({ run, hasSteps, flagBits, spec }: Command): boolean {
  return run !== null && !hasSteps && (flagBits & FLAG.no_multi) === 0 && spec.movesKeys !== true;
}

/** Returns true if a request may travel together with others that have the same `repeat`. */
export function mayShareTrip({ command, args }: Request): boolean {
  return command?.oneKey === true && !command.isScript && isLikeInTransaction(command) && !mayBlock({ command, args });
}

/** Returns one request for several single commands. Writes become a transaction, which needs one CLIENT ONCE. */
export function combined(requests: readonly Outgoing[]): Outgoing {
  const [{ db, repeat }] = requests;
  const parts = requests.map(({ bytes }) => bytes);
  const all = repeat === 'once' ? [MULTI, ...parts, EXEC] : parts;
  return { bytes: Buffer.concat(all), frames: all.length, db, repeat, watching: null };
}
