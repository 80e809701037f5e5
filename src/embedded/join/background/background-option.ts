/** The option `background` of `createServer`. */
import { IS_NODE } from '../../../env/runtime.ts';
import { skeinError } from '../../errors.ts';
import type { ServerOptions } from '../../program-api.ts';

const DEFAULT_IDLE_TIMEOUT_MS = 60_000;
/** The longest delay of a timer. */
const MAX_IDLE_TIMEOUT_MS = 2 ** 31 - 1;

/** Returns how long the background process stays without joiners, or undefined if the option is off. */
export function idleTimeoutOf(background: ServerOptions['background']): number | undefined {
  if (!background) return undefined;
  return (background === true ? undefined : background.idleTimeout) ?? DEFAULT_IDLE_TIMEOUT_MS;
}

/** Throws if the option is invalid, or cannot work here. `hasJournal` is true if other processes can join. */
export function checkBackground(background: ServerOptions['background'], hasJournal: boolean): void {
  if (background === undefined || background === false) return;
  const isValid =
    background === true ||
    (typeof background === 'object' &&
      background !== null &&
      Object.keys(background).every((key) => key === 'idleTimeout'));
  const ms = idleTimeoutOf(background);
  if (!isValid || typeof ms !== 'number' || !(ms >= 0 && ms <= MAX_IDLE_TIMEOUT_MS))
    throw skeinError(
      'SKEIN_INVALID_OPTION',
      `The option background must be true, false, or { idleTimeout } with 0 to ${MAX_IDLE_TIMEOUT_MS} milliseconds`,
    );
  if (!hasJournal)
    throw skeinError('SKEIN_INVALID_OPTION', 'The option background needs dir and its AOF, and excludes replicaof');
  // A single executable would start the application again, and a child process would escape the permission model.
  if (!IS_NODE || process.getBuiltinModule('node:sea').isSea() || process.permission !== undefined)
    throw skeinError(
      'SKEIN_UNSUPPORTED_RUNTIME',
      'The option background needs the node program, without the permission model',
    );
}

/** Returns true if `version` is a later package version than `other`. A pre-release precedes its release. */
export function isNewer(version: string, other: string): boolean {
  const sortable = (text: string): string => (text.includes('-') ? text : `${text}~`);
  return sortable(version).localeCompare(sortable(other), 'en', { numeric: true }) > 0;
}
