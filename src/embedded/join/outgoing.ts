/** Requests to be sent to the owner, classified by how each can be retried if the owner exits without replying. */
import type { Command } from '../../engine/api/command.ts';
import { FLAG } from '../../engine/api/spec/spec.ts';
import { hasSideEffects, mayBlock } from '../db/command-forms.ts';
import type { Request } from '../db/request.ts';

export const MULTI = Buffer.from('*1\r\n$5\r\nMULTI\r\n');
export const EXEC = Buffer.from('*1\r\n$4\r\nEXEC\r\n');

export interface Outgoing {
  readonly bytes: Buffer;
  /** The number of replies to expect. */
  readonly frames: number;
  readonly db: number;
  /**
   * The retry policy. `again`: the request has no side effects, and is simply resent. `once`: it runs under CLIENT
   * ONCE, so the next owner can determine whether it was executed. `never`: the outcome cannot be determined, as for
   * PUBLISH and BLPOP.
   */
  readonly repeat: 'again' | 'once' | 'never';
  /**
   * The effect on the connection's watched keys: `adds` for WATCH, `checks` for a transaction, and `ends` for UNWATCH.
   */
  readonly watching: 'adds' | 'checks' | 'ends' | null;
}

/** Copies a request, and determines its retry policy and its effect on watched keys. */
export function outgoingOf(request: Request): Outgoing {
  const { frames, db, command } = request;
  const name = command?.fullName;
  const watching = frames > 1 ? 'checks' : name === 'watch' ? 'adds' : name === 'unwatch' ? 'ends' : null;
  return { bytes: request.copyBytes(), frames, db, repeat: repeatOf(request), watching };
}

function repeatOf(request: Request): Outgoing['repeat'] {
  const { command, writes } = request;
  if (!writes) return hasSideEffects(request) ? 'never' : 'again';
  if (command === null || command.isScript) return 'once';
  return isLikeInTransaction(command) && !mayBlock(request) ? 'once' : 'never';
}

/**
 * Returns true if a command behaves the same inside MULTI as on its own. CLIENT ONCE runs commands like a transaction.
 */
function isLikeInTransaction({ run, hasSteps, flagBits, spec }: Command): boolean {
  return run !== null && !hasSteps && (flagBits & FLAG.no_multi) === 0 && spec.movesKeys !== true;
}

/** Returns true if a request can be batched with other requests that have the same `repeat` policy. */
export function isBatchable({ command, args }: Request): boolean {
  return command?.oneKey === true && !command.isScript && isLikeInTransaction(command) && !mayBlock({ command, args });
}

/**
 * Combines several single-command requests into one. Writes are wrapped in a transaction, so that they need only one
 * CLIENT ONCE.
 */
export function combined(requests: readonly Outgoing[]): Outgoing {
  const [{ db, repeat }] = requests;
  const parts = requests.map(({ bytes }) => bytes);
  const all = repeat === 'once' ? [MULTI, ...parts, EXEC] : parts;
  return { bytes: Buffer.concat(all), frames: all.length, db, repeat, watching: null };
}
