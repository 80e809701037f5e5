/** What distinguishes the objects of one `Db`: `db`, `db.buffers`, `db.select(1)`. */
import type { Command } from '../../engine/api/command.ts';
import { COMMANDS } from '../../features/list.ts';
import { skeinError } from '../errors.ts';
import { mayWrite } from './command-forms.ts';
import type { CommandRunner } from './command-runner.ts';
import { isWord } from './method-words.ts';
import { type Request, takeRequest } from './request.ts';
import { checkCallable } from './typed-methods.ts';

export interface View {
  readonly runner: CommandRunner;
  readonly db: number;
  readonly wantsBuffers: boolean;
}

/**
 * Returns a copy for database `db`. Throws SKEIN_INVALID_ARGUMENT unless that is an integer from 0 on; the upper limit
 * is not checked.
 */
export function selected(view: View, db: number): View {
  if (!Number.isInteger(db) || db < 0) throw skeinError('SKEIN_INVALID_ARGUMENT', `There is no database ${db}`);
  return { ...view, db };
}

/** Says where a request runs, and how its reply is wanted. Returns it. */
export function addressed(request: Request, view: View): Request {
  request.db = view.db;
  request.wantsBuffers = view.wantsBuffers;
  return request;
}

/**
 * Encodes one command. Without `known` it is looked up, and refused if it concerns the connection. See
 * `releaseRequest`.
 */
export function requestOf(view: View, words: readonly unknown[], known?: Command): Request {
  const request = takeRequest();
  request.clear();
  request.addCommand(words);
  const command = (request.command = known ?? COMMANDS.lookupOwn(request.args));
  if (known === undefined) checkCallable(command);
  request.writes = command !== null && mayWrite(command);
  return addressed(request, view);
}

/** Encodes WATCH or another command that only the database itself may send. `names` is one word or a list. */
export function ownRequest(view: View, name: string, names: unknown = []): Request {
  const isList = !isWord(names) && Symbol.iterator in Object(names);
  return requestOf(view, isList ? [name, ...(names as Iterable<unknown>)] : [name, names], COMMANDS.byName(name)!);
}
