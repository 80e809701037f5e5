/** The command line of `skein health`. */
import { CONNECTION_OPTIONS, CONNECTION_USAGE, connectionOf } from '../cli/connection-options.ts';
import { parseOptions, UsageError } from '../cli/option-values.ts';
import type { Address } from '../cli/server-link.ts';

export const HEALTH_USAGE = `Usage: skein health [options]

Exits with 0 if the server is ready. Otherwise it prints the reasons, and exits with 1. The user needs only INFO.

${CONNECTION_USAGE}
  --live                  Only check that the server answers. This needs no password
  --timeout <seconds>     Time limit for the whole check. Default: 3
`;

export interface HealthOptions {
  readonly address: Address;
  readonly isLiveness: boolean;
  readonly timeoutMs: number;
  /** The AUTH command as byte strings, or null if neither a user nor a password was given. */
  readonly login: readonly string[] | null;
}

const FLAG = { type: 'boolean' } as const;
const OPTIONS = { ...CONNECTION_OPTIONS, timeout: { type: 'string', default: '3' }, live: FLAG, help: FLAG } as const;

const MAX_TIMEOUT_SECONDS = 3600;

/** Parses the arguments after `health`, and reads the password. Returns null for --help. Throws UsageError. */
export function parseHealthOptions(args: string[], env: NodeJS.ProcessEnv): HealthOptions | null {
  const values = parseOptions(args, OPTIONS);
  if (values.help) return null;
  const { user, password, ...address } = connectionOf(values, env);
  const seconds = Number(values.timeout);
  if (!(seconds > 0 && seconds <= MAX_TIMEOUT_SECONDS))
    throw new UsageError(`The timeout must be above 0 and at most ${MAX_TIMEOUT_SECONDS} seconds.`);
  return {
    address,
    isLiveness: values.live === true,
    timeoutMs: seconds * 1000,
    // With --user, send AUTH even if the password is empty, because a `nopass` user accepts any password.
    login: password === '' && user === '' ? null : ['AUTH', ...(user === '' ? [] : [user]), password],
  };
}
