/** The options with which `skein health` and `skein backup` reach a server, and log in there. */
import { readFileSync } from 'node:fs';
import { toByteString } from '../../config/settings-words.ts';
import { passwordIn } from '../../config/typed-files.ts';
import { checkDirectory, type parseOptions, systemReason, UsageError } from './option-values.ts';
import type { Address } from './server-link.ts';

export const CONNECTION_USAGE = `  -h <host>               Default: 127.0.0.1
  -p <port>               The client (RESP) port. Default: 6379
  -s <path>               A Unix socket, instead of host and port
  --dir <directory>       A running server's data directory, instead of an address and a login
  --user <name>           An ACL user
  --password-file <path>  A file with the password. Default: REDISCLI_AUTH, or the file that SKEIN_AUTH_FILE names
  --tls                   Use TLS; --cacert, --cert, --key, --sni and --insecure work as in skein cli`;

const TEXT = { type: 'string' } as const;
const FLAG = { type: 'boolean' } as const;
export const CONNECTION_OPTIONS = {
  host: { type: 'string', short: 'h' },
  port: { type: 'string', short: 'p' },
  socket: { type: 'string', short: 's' },
  dir: TEXT,
  user: TEXT,
  'password-file': TEXT,
  tls: FLAG,
  insecure: FLAG,
  cacert: TEXT,
  cert: TEXT,
  key: TEXT,
  sni: TEXT,
} as const;

/** Returns the address, and the user and the password as byte strings that may be empty. Throws UsageError. */
export function connectionOf(
  values: ReturnType<typeof parseOptions<typeof CONNECTION_OPTIONS>>,
  env: NodeJS.ProcessEnv,
): Address & { user: string; password: string } {
  const { host = '127.0.0.1', socket = '', dir, user = '', cacert, cert, key, sni, insecure } = values;
  const port = Number(values.port ?? 6379);
  if (dir !== undefined) {
    const other = Object.keys(CONNECTION_OPTIONS).find((name) => name !== 'dir' && name in values);
    checkDirectory(dir, other && `--${other}`);
    return { host, port, socket: dir, isDirectory: true, tls: null, user, password: '' };
  }
  if (!(Number.isInteger(port) && port > 0 && port <= 65535)) throw new UsageError('The port must be 1 to 65535.');
  const tls = { cacert, cert, key, sni, insecure };
  const usesTls = values.tls === true || Object.values(tls).some((value) => value !== undefined);
  const password = readPassword(values['password-file'] ?? defaultPasswordFile(env), env);
  return { host, port, socket, tls: usesTls ? tls : null, user: toByteString(user), password };
}

/** Returns the path in SKEIN_AUTH_FILE, unless REDISCLI_AUTH has a value, which takes precedence as in `skein cli`. */
function defaultPasswordFile(env: NodeJS.ProcessEnv): string | undefined {
  return env['REDISCLI_AUTH'] ? undefined : env['SKEIN_AUTH_FILE'] || undefined;
}

/** Returns the password from the file `path`, or else from REDISCLI_AUTH, as a byte string; '' if there is none. */
function readPassword(path: string | undefined, env: NodeJS.ProcessEnv): string {
  if (path === undefined) return toByteString(env['REDISCLI_AUTH'] ?? '');
  try {
    return passwordIn(readFileSync(path));
  } catch (error) {
    throw new UsageError(`Cannot read ${path}: ${systemReason(error as Error)}.`);
  }
}
