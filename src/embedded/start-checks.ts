/** Validates options before startup, and makes sure that failures of an embedded server are reported. */
import { isError } from '../env/thrown.ts';
import { type CodedError, skeinError } from './errors.ts';
import type { ServerOptions, SkeinServer } from './program-api.ts';

/**
 * Throws SKEIN_INVALID_OPTION if an option has the wrong JavaScript type. Without this check, such a value from untyped
 * code would be ignored or converted to a string.
 */
export function checkOptionTypes(options: ServerOptions): void {
  const refuse = (message: string): never => {
    throw skeinError('SKEIN_INVALID_OPTION', message);
  };
  if (typeof options !== 'object' || options === null)
    refuse("The options must be an object, such as { dir: './data' }");
  const { log, ownThread, ownerTimeout, replica, background: _, ...settings } = options;
  if (log !== undefined && typeof log !== 'function') refuse('The option log must be a function, such as console.log');
  if (ownThread !== undefined && typeof ownThread !== 'boolean') refuse('The option ownThread must be true or false');
  if (ownerTimeout !== undefined && !(Number.isFinite(ownerTimeout) && ownerTimeout > 0))
    refuse('The option ownerTimeout must be a positive number of milliseconds');
  if (replica !== undefined && (typeof replica !== 'object' || replica === null))
    refuse('The option replica must be an object, such as { timeout: 5000 }');
  for (const [name, value] of Object.entries(settings))
    if (typeof value === 'object' && !Array.isArray(value))
      refuse(`The option ${name} must be a string, a number or a boolean`);
}

/**
 * Throws SKEIN_UNSUPPORTED_RUNTIME if the options require a worker thread and the Node.js permission model forbids
 * workers. Without this check, saving would fail only when the server closes.
 */
export function checkThreadsAllowed({ ownThread, dir }: ServerOptions): void {
  if (process.permission?.has('worker') !== false || (ownThread !== true && dir === undefined)) return;
  const option = ownThread === true ? 'ownThread' : 'dir';
  throw skeinError(
    'SKEIN_UNSUPPORTED_RUNTIME',
    `The option ${option} needs threads: start Node.js with --allow-worker`,
  );
}

/**
 * Converts a startup failure into the error with which `createServer` rejects. Errors with a specific SKEIN_ code, such
 * as SKEIN_INVALID_OPTION, are unchanged. All others get the code SKEIN_START_FAILED.
 */
export function startError(thrown: unknown): unknown {
  const { code = '', message = String(thrown) } = isError(thrown) ? (thrown as Partial<CodedError>) : {};
  if (code === 'SKEIN_SERVER_FAILED') return Object.assign(thrown as Error, { code: 'SKEIN_START_FAILED' });
  return String(code).startsWith('SKEIN_') ? thrown : skeinError('SKEIN_START_FAILED', message, { cause: thrown });
}

/**
 * Emits a process warning if the server fails and the application has never read `server.closed`. A warning is used
 * because an unhandled rejection would terminate the application.
 */
export function warnIfUnwatched(server: SkeinServer): void {
  const { closed } = server;
  let isWatched = false;
  Object.defineProperty(server, 'closed', {
    get() {
      isWatched = true;
      return closed;
    },
  });
  closed.catch(({ message, code }: CodedError) => {
    if (!isWatched) process.emitWarning(`A Skein server has failed: ${message}`, { code });
  });
}
