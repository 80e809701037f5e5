/** The command line of `skein migrate`. Error messages never quote an argument, because it may contain a password. */
import { parseArgs } from 'node:util';
import { toByteString } from '../../config/settings-words.ts';
import { OTHER_STATE } from '../check/other-state.ts';
import { UsageError } from '../cli/option-values.ts';
import type { Address } from '../cli/server-link.ts';
import { parseServerUri } from '../cli/server-uri.ts';

const KIND_NAMES = OTHER_STATE.map(({ name }) => name);

export const MIGRATE_USAGE = `Usage: skein migrate --from <url> [--to <url>] [options]    Migrate into Skein
       skein migrate --to <url> [--from <url>] [options]    Migrate out of Skein

Migrates all databases and functions between Skein and Redis or Valkey (7.0 or later). Search indexes are migrated only
into Skein. It checks both servers, prints a report, copies the data, and compares it.
The final handover happens only if you request it. The source's data is never modified.

A URL is redis://[[user:]password@]host[:port], or rediss://... for TLS. The default is redis://127.0.0.1:6379.
Passwords can also come from SKEIN_FROM_PASSWORD and SKEIN_TO_PASSWORD; then redis://user@host names the user.

  --check               Only check both servers and print the report
  --hand-over           After the initial copy, pause writes at the source and finish. Default: prompt on a terminal
  --no-pause            With --hand-over, if the source forbids CLIENT PAUSE: do not pause it.
                        You must stop all writers yourself
  --replace             Delete any existing data at the target
  --skip-unknown-types  Skip keys of types that Skein does not support, and list them
  --accept-losses       Drop data that the target cannot store, such as hash field expiry times,
                        and list the affected keys
  --accept-missing <kinds>
                        Continue even if items of these kinds are missing at the target, and list them:
                        ${KIND_NAMES.join(',')}
  --aliases <names>     The source's index aliases, separated by commas, or '' if there are none.
                        Redis before 8.10 cannot list them
  --method <name>       replica: the target replicates the source, and the pause is short.
                        scan: uses SCAN, DUMP and RESTORE; the pause lasts while all keys are compared.
                        Default: replica if both servers allow it
  --source-address <host:port>
                        The address at which the target can reach the source, if it differs from the URL
  --cacert <file>, --cert <file>, --key <file>, --insecure
                        TLS options, as in skein cli. The server's certificate must match the host name

Exit status 0 means success. Otherwise keep your clients on the source and run the same command again,
adding --replace if it asks for that.
`;

export const METHODS = ['replica', 'scan'] as const;
export type Method = (typeof METHODS)[number];

/** A server, and how to log in there. User and password are byte strings, and empty if there are none. */
export interface Endpoint extends Address {
  readonly user: string;
  readonly password: string;
}

export interface MigrateOptions {
  readonly from: Endpoint;
  readonly to: Endpoint;
  readonly onlyChecks: boolean;
  readonly handsOver: boolean;
  readonly pauses: boolean;
  readonly replaces: boolean;
  readonly skipsUnknownTypes: boolean;
  readonly acceptsLosses: boolean;
  /** The names of kinds in OTHER_STATE. */
  readonly acceptedMissing: readonly string[];
  /** The index aliases from --aliases as byte strings, or null if the option was not given. */
  readonly aliases: readonly string[] | null;
  readonly method: Method | null;
  readonly sourceAddress: { host: string; port: number } | null;
}

const TEXT = { type: 'string' } as const;
const FLAG = { type: 'boolean' } as const;
const OPTIONS = {
  from: TEXT,
  to: TEXT,
  method: TEXT,
  aliases: TEXT,
  'source-address': TEXT,
  cacert: TEXT,
  cert: TEXT,
  key: TEXT,
  check: FLAG,
  'hand-over': FLAG,
  'no-pause': FLAG,
  replace: FLAG,
  insecure: FLAG,
  'skip-unknown-types': FLAG,
  'accept-losses': FLAG,
  'accept-missing': { ...TEXT, multiple: true } as const,
};
const LOCAL = { host: '127.0.0.1', port: 6379 };

/** Throws UsageError. */
export function parseMigrateOptions(args: readonly string[], env: NodeJS.ProcessEnv): MigrateOptions {
  const values = parseWords(args);
  if (values.from === undefined && values.to === undefined) throw new UsageError('Specify --from, --to, or both.');
  if (values.check && values['hand-over']) throw new UsageError('--check and --hand-over cannot be used together.');
  const method = METHODS.find((name) => name === values.method) ?? null;
  if (method === null && values.method !== undefined) throw new UsageError('--method takes replica or scan.');
  const { cacert, cert, key, insecure = false } = values;
  const tls = { ...(cacert && { cacert }), ...(cert && { cert }), ...(key && { key }), insecure, checksHost: true };
  return {
    from: endpointOf('from', values.from, env['SKEIN_FROM_PASSWORD'], tls),
    to: endpointOf('to', values.to, env['SKEIN_TO_PASSWORD'], tls),
    onlyChecks: values.check === true,
    handsOver: values['hand-over'] === true,
    pauses: values['no-pause'] !== true,
    replaces: values.replace === true,
    skipsUnknownTypes: values['skip-unknown-types'] === true,
    acceptsLosses: values['accept-losses'] === true,
    acceptedMissing: parseKinds(values['accept-missing']),
    aliases: values.aliases?.split(',').filter(Boolean).map(toByteString) ?? null,
    method,
    sourceAddress: values['source-address'] === undefined ? null : hostAndPort(values['source-address']),
  };
}

/** Returns the names in the values of --accept-missing. Throws UsageError. */
export function parseKinds(lists: readonly string[] = []): string[] {
  const names = lists.flatMap((list) => list.split(','));
  if (names.every((name) => KIND_NAMES.includes(name))) return names;
  throw new UsageError(`--accept-missing takes one or more of ${KIND_NAMES.join(',')}.`);
}

function parseWords(args: readonly string[]) {
  try {
    return parseArgs({ args: [...args], options: OPTIONS }).values;
  } catch {
    throw new UsageError('Unknown option, or an option is missing its value.');
  }
}

/** Parses the URL of an option. `password` applies unless the URL has one. Throws UsageError. */
export function endpointOf(option: string, url = 'redis://', password = '', tls: Address['tls']): Endpoint {
  // Validate strictly, because otherwise part of a password could be parsed as the host name and then be printed.
  if (!/^rediss?:\/\/([^@/]*@)?(\[[\da-f:.]+\]|[\w.-]*)(:\d{1,5})?(\/0?)?$/i.test(url))
    throw new UsageError(
      `--${option} takes redis://[[user:]password@]host[:port]. Do not specify a database: all are copied. ` +
        'In a password, write %40 for @ and %2F for /.',
    );
  const { isTls, db: _, ...named } = parseServerUri(url);
  // If the password comes from the environment, `redis://name@host` specifies a user name instead of a password.
  const namesUser = password !== '' && /^\w+:\/\/[^:@]+@/.test(url);
  const login = namesUser ? { user: named.password!, password: toByteString(password) } : {};
  return {
    ...LOCAL,
    socket: '',
    user: '',
    password: toByteString(password),
    ...named,
    ...login,
    tls: isTls ? tls : null,
  };
}

function hostAndPort(text: string): { host: string; port: number } {
  const parts = /^\[?([\w.:-]+?)\]?:(\d{1,5})$/.exec(text);
  if (parts === null) throw new UsageError('--source-address takes host:port.');
  return { host: parts[1], port: Number(parts[2]) };
}
