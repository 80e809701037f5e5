/** Makes failures of an embedded server come early and loudly. */
import { isError } from '../env/thrown.ts';
import { type CodedError, skeinError } from './errors.ts';
import type { ServerOptions, SkeinServer } from './program-api.ts';

/** Throws if the options need a thread that this process may not start. A save would otherwise fail only when the server closes. */
export function checkThreadsAllowed({ ownThread, dir }: ServerOptions): void {
  if (process.permission?.has('worker') !== false || (ownThread !== true && dir === undefined)) return;
  const option = ownThread === true ? 'ownThread' : 'dir';
  throw skeinError(
    'SKEIN_UNSUPPORTED_RUNTIME',
    `The option ${option} needs threads: start Node.js with --allow-worker`,
  );
}

/** Returns the error with which `createServer` rejects. One that blames the options or the runtime stays as it is. */
export function startError(thrown: unknown): unknown {
  const { code = '', message = String(thrown) } = isError(thrown) ? (thrown as Partial<CodedError>) : {};
  if (code === 'SKEIN_SERVER_FAILED') return Object.assign(thrown as Error, { code: 'SKEIN_START_FAILED' });
  return String(code).startsWith('SKEIN_') ? thrown : skeinError('SKEIN_START_FAILED', message, { cause: thrown });
}

/** Emits a warning if the server fails and the program has never looked at `closed`. An unhandled rejection would end the program. */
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
    if (!isWatched) process.emitWarning(`A Skein server has ended: ${message}`, { code });
  });
}
