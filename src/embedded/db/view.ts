/**
 * A View is the state that distinguishes the variants of one `Db`, such as `db`, `db.buffers` and `db.withDatabase(1)`.
 */
import type { Command } from '../../engine/api/command.ts';
import { COMMANDS } from '../../features/list.ts';
import { skeinError } from '../errors.ts';
import { isWord } from './argument-encoding.ts';
import type { AsyncCalls } from './async-calls.ts';
import { isAnsweredLater, mayBlock, mayWrite, mustWait } from './command-forms.ts';
import type { CommandRunner } from './command-runner.ts';
import { type Call, resultOf } from './method-call.ts';
import { type Request, releaseRequest, takeRequest } from './request.ts';
import type { ActiveTransaction } from './transactions/transaction.ts';
import { checkCallable } from './typed-methods.ts';
import { rejectExtraArguments } from './usage/argument-errors.ts';

/** The state that all views of one runner share. */
interface Scope {
  /** True while the callback of `watch()` is running. */
  isWatching: boolean;
  /** The open transaction. All synchronous calls run in it. */
  transaction: ActiveTransaction | null;
  readonly asyncCalls: AsyncCalls;
}

export interface View {
  readonly runner: CommandRunner;
  readonly scope: Scope;
  readonly db: number;
  readonly wantsBuffers: boolean;
}

/**
 * Returns a copy of the view for database `db`. Throws SKEIN_INVALID_ARGUMENT if `db` is not a non-negative integer, or
 * if `withDatabase` received extra arguments (`surplus`). The upper limit is not checked.
 */
export function selected(view: View, db: number, surplus: readonly unknown[]): View {
  rejectExtraArguments(surplus, 'withDatabase', 'const other = db.withDatabase(1)');
  if (!Number.isInteger(db) || db < 0) throw skeinError('SKEIN_INVALID_ARGUMENT', `Invalid database number ${db}`);
  return { ...view, db };
}

/** Returns what `console.log` shows of an object with this view. */
export function describe(name: string, { db, wantsBuffers }: View): string {
  return `${name} { database: ${db}${wantsBuffers ? ', buffers: true' : ''} }`;
}

/**
 * Returns the runner for a view's synchronous requests: the open transaction if there is one, and otherwise the view's
 * runner. Outside a transaction, throws SKEIN_SERVER_CLOSED after `close()`.
 */
export function syncRunner({ runner, scope }: View): Pick<CommandRunner, 'run'> {
  if (scope.transaction !== null) return scope.transaction;
  scope.asyncCalls.checkOpen();
  return runner;
}

/** Sets the database of a request and the type of the strings in its reply. Returns the request. */
export function addressed(request: Request, view: View, wantsBuffers: boolean): Request {
  request.db = view.db;
  request.wantsBuffers = wantsBuffers;
  return request;
}

/**
 * Encodes a call whose `words` is not null. If `call.command` is undefined, the command is looked up, and rejected if
 * it uses connection state. Pass the request to `releaseRequest` after use.
 */
export function requestOf(view: View, call: Omit<Call, 'shape'>): Request {
  const request = takeRequest();
  request.clear();
  request.addCommand(call.words!);
  const command: Command | null = (request.command = call.command ?? COMMANDS.lookupOwn(request.args));
  if (call.command === undefined) checkCallable(command);
  request.writes = command !== null && mayWrite(command);
  return addressed(request, view, call.wantsBuffers);
}

/**
 * Encodes a command that only `Db` itself may send, such as WATCH. `names` is a single argument or an iterable of
 * arguments.
 */
export function ownRequest(view: View, name: string, names: unknown = []): Request {
  const isList = !isWord(names) && Symbol.iterator in Object(names);
  const words = isList ? [name, ...(names as Iterable<unknown>)] : [name, names];
  return requestOf(view, { words, command: COMMANDS.byName(name)!, wantsBuffers: view.wantsBuffers });
}

/** Runs a request synchronously, releases it, and returns its reply. */
export function runNow(view: View, request: Request): unknown {
  const { command } = request;
  const runner = syncRunner(view);
  // Skip the check inside a transaction. No command blocks there, and the server rejects commands that another thread
  // would answer.
  const mayWait = command !== null && runner === view.runner;
  if (mayWait && (mayBlock(request) || isAnsweredLater(command)))
    throw mustWait(`${command.fullName.replace('|', ' ').toUpperCase()} may have to wait for its reply`);
  const reply = runner.run(request);
  releaseRequest(request);
  return reply;
}

/** Runs a call synchronously, and returns its result. */
export function callNow(view: View, call: Call): unknown {
  return resultOf(call, call.words === null ? null : runNow(view, requestOf(view, call)));
}
