/** The command line of `skein health`. */
import { readFileSync } from 'node:fs';
import { toByteString } from '../../config/settings-words.ts';
import { parseOptions, systemReason, UsageError } from '../cli/option-values.ts';
import type { Address } from '../cli/server-link.ts';

export const HEALTH_USAGE = `Usage: skein health [options]

Exits with 0 if the server is ready. Otherwise it prints the reasons, and exits with 1.

  -h <host>               Default: 127.0.0.1
  -p <port>               The client (RESP) port. Default: 6379
  -s <path>               A Unix socket, instead of host and port
  --live                  Only check that the server answers. This needs no password
  --timeout <seconds>     Time limit for the whole check. Default: 3
  --user <name>           A user who may run INFO
  --password-file <path>  A file with the password. Default: REDISCLI_AUTH, or the file that SKEIN_AUTH_FILE names
  --tls                   Use TLS; --cacert, --cert, --key, --sni and --insecure work as in skein cli
`;

export interface HealthOptions {
  readonly address: Address;
  readonly isLiveness: boolean;
  readonly timeoutMs: number;
  /** The AUTH command as byte strings, or null if neither a user nor a password was given. */
  readonly login: readonly string[] | null;
}

const TEXT = { type: 'string' } as const;
const FLAG = { type: 'boolean' } as const;
const OPTIONS = {
  host: { type: 'string', short: 'h', default: '127.0.0.1' },
  port: { type: 'string', short: 'p', default: '6379' },
  socket: { type: 'string', short: 's', default: '' },
  timeout: { type: 'string', default: '3' },
  live: FLAG,
  help: FLAG,
  user: TEXT,
  'password-file': TEXT,
  tls: FLAG,
  insecure: FLAG,
  cacert: TEXT,
  cert: TEXT,
  key: TEXT,
  sni: TEXT,
} as const;

const MAX_TIMEOUT_SECONDS = 3600;

/** Parses the arguments after `health`, and reads the password. Returns null for --help. Throws UsageError. */
export function parseHealthOptions(args: string[], env: NodeJS.ProcessEnv): HealthOptions | null {
  const values = parseOptions(args, OPTIONS);
  if (values.help) return null;
  const { host, socket, user, cacert, cert, key, sni, insecure } = values;
  const [port, seconds] = [Number(values.port), Number(values.timeout)];
  if (!(Number.isInteger(port) && port > 0 && port <= 65535)) throw new UsageError('The port must be 1 to 65535.');
  if (!(seconds > 0 && seconds <= MAX_TIMEOUT_SECONDS))
    throw new UsageError(`The timeout must be above 0 and at most ${MAX_TIMEOUT_SECONDS} seconds.`);
  const tls = { cacert, cert, key, sni, insecure };
  const usesTls = values.tls === true || Object.values(tls).some((value) => value !== undefined);
  const password = readPassword(values['password-file'] ?? defaultPasswordFile(env), env);
  const name = user === undefined ? [] : [toByteString(user)];
  return {
    address: { host, port, socket, tls: usesTls ? tls : null },
    isLiveness: values.live === true,
    timeoutMs: seconds * 1000,
    // With --user, send AUTH even if the password is empty, because a `nopass` user accepts any password.
    login: password === '' && user === undefined ? null : ['AUTH', ...name, password],
  };
}

/** Returns the path in SKEIN_AUTH_FILE, unless REDISCLI_AUTH is set, which takes precedence as in `skein cli`. */
function defaultPasswordFile(env: NodeJS.ProcessEnv): string | undefined {
  return env['REDISCLI_AUTH'] === undefined ? env['SKEIN_AUTH_FILE'] || undefined : undefined;
}

/**
 * Returns the password from the file `path`, or else from REDISCLI_AUTH, as a byte string; '' if there is none. A
 * trailing line break in the file is removed.
 */
function readPassword(path: string | undefined, env: NodeJS.ProcessEnv): string {
  if (path === undefined) return toByteString(env['REDISCLI_AUTH'] ?? '');
  try {
    return readFileSync(path, 'latin1').replace(/\r?\n$/, '');
  } catch (error) {
    throw new UsageError(`Cannot read ${path}: ${systemReason(error as Error)}.`);
  }
}
