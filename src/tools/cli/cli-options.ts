/** The command line of `skein cli`: the options of redis-cli. */

import { readFileSync } from 'node:fs';
import { toByteString } from '../../config/settings-words.ts';
import { passwordIn } from '../../config/typed-files.ts';
import { checkDirectory, leadingInteger, portNumber, systemReason, UsageError, unquoted } from './option-values.ts';
import type { Delimiters, OutputFormat } from './reply-formats.ts';
import { parseServerUri } from './server-uri.ts';

export type CliMode = 'command' | 'eval' | 'pipe' | 'scan' | 'bigkeys' | 'latency' | 'cluster' | 'help' | 'version';

export interface TlsOptions {
  sni?: string;
  cacert?: string;
  cacertdir?: string;
  cert?: string;
  key?: string;
  ciphers?: string;
  ciphersuites?: string;
  insecure?: boolean;
  /** If true, the server's certificate must match the host name. */
  checksHost?: boolean;
}

/** Strings that are sent to the server or printed are byte strings. */
export interface CliOptions {
  mode: CliMode;
  host: string;
  port: number;
  socket: string;
  /** True if `socket` names the server's data directory, which needs no login. */
  isDirectory?: boolean;
  user: string;
  /** The password, or null if no AUTH is sent. */
  password: string | null;
  asksPassword: boolean;
  /**
   * True if the password was given on the command line, where other users of the machine can see it, and the warning
   * about that is not suppressed.
   */
  showsPassword: boolean;
  db: number;
  resp3: 'no' | 'yes' | 'if possible';
  tls: TlsOptions | null;
  format: OutputFormat;
  delimiters: Delimiters;
  /** True if messages that the server pushes are shown. */
  showsPushes: boolean;
  /** The number of times to run the command. A negative number means forever. */
  repeat: number;
  intervalMs: number;
  failsOnError: boolean;
  quotedInput: boolean;
  /**
   * If set, an argument is read from standard input: it is appended (-x, `tag` is null), or replaces the argument equal
   * to `tag` (-X).
   */
  stdinArgument: { tag: string | null } | null;
  evalFile: string;
  pipeTimeoutSeconds: number;
  pattern: string;
  count: number;
  /** True if MOVED and ASK redirects are followed (-c). */
  followsRedirects: boolean;
  /** The `--cluster` subcommand, the number of replicas per new master, and whether to proceed without confirmation. */
  cluster: { command: string; replicas: number; isConfirmed: boolean };
  /** The command and its arguments; with `--cluster`, the addresses. */
  words: string[];
}

interface Surroundings {
  readonly env: Readonly<Record<string, string | undefined>>;
  /** Standard output is a terminal. */
  readonly isTerminal: boolean;
}

type Apply = (options: CliOptions, value: string) => void;

const tls =
  (name: keyof TlsOptions): Apply =>
  (options, value) => {
    options.tls = { ...options.tls, [name]: name === 'insecure' ? true : value };
  };

function json(format: OutputFormat): Apply {
  return (options) => {
    options.format = format;
    if (options.resp3 === 'no') options.resp3 = 'if possible';
  };
}

const password: Apply = (options, value) => {
  options.password = toByteString(value);
};

const FLAGS: Readonly<Record<string, Apply>> = {
  '--help': (options) => (options.mode = 'help'),
  '--version': (options) => (options.mode = 'version'),
  '-v': (options) => (options.mode = 'version'),
  '-x': (options) => (options.stdinArgument = { tag: null }),
  '-e': (options) => (options.failsOnError = true),
  '-c': (options) => (options.followsRedirects = true),
  '--cluster-yes': (options) => (options.cluster.isConfirmed = true),
  '-3': (options) => (options.resp3 = 'yes'),
  // `parseCliOptions` reads this flag itself.
  '--no-auth-warning': () => {},
  '--askpass': (options) => (options.asksPassword = true),
  '--raw': (options) => (options.format = 'raw'),
  '--no-raw': (options) => (options.format = 'text'),
  '--csv': (options) => (options.format = 'csv'),
  '--json': json('json'),
  '--quoted-json': json('quoted-json'),
  '--quoted-input': (options) => (options.quotedInput = true),
  '--pipe': (options) => (options.mode = 'pipe'),
  '--scan': (options) => (options.mode = 'scan'),
  '--bigkeys': (options) => (options.mode = 'bigkeys'),
  '--latency': (options) => (options.mode = 'latency'),
  '--tls': (options) => (options.tls ??= {}),
  '--insecure': tls('insecure'),
};

const WITH_VALUE: Readonly<Record<string, Apply>> = {
  '-h': (options, value) => (options.host = value),
  '-p': (options, value) => (options.port = portNumber(value)),
  '-s': (options, value) => (options.socket = value),
  '--dir': (options, value) => Object.assign(options, { socket: value, isDirectory: true }),
  '-a': password,
  '--pass': password,
  '--user': (options, value) => (options.user = toByteString(value)),
  '-u': (options, value) => {
    const { isTls, ...server } = parseServerUri(value);
    Object.assign(options, server);
    portNumber(String(options.port));
    if (isTls) options.tls ??= {};
  },
  '-n': (options, value) => (options.db = leadingInteger(value)),
  '-r': (options, value) => (options.repeat = leadingInteger(value)),
  '-i': (options, value) => (options.intervalMs = (Number.parseFloat(value) || 0) * 1000),
  '-X': (options, value) => (options.stdinArgument = { tag: toByteString(value) }),
  '-d': (options, value) => (options.delimiters = { ...options.delimiters, items: toByteString(value) }),
  '-D': (options, value) => (options.delimiters = { ...options.delimiters, replies: toByteString(value) }),
  '--show-pushes': (options, value) => {
    if (!/^[yn]/i.test(value)) throw new UsageError(`Unknown --show-pushes value '${value}' (valid: '[y]es', '[n]o')`);
    options.showsPushes = /^y/i.test(value);
  },
  '--eval': (options, value) => {
    options.mode = 'eval';
    options.evalFile = value;
  },
  '--pipe-timeout': (options, value) => (options.pipeTimeoutSeconds = leadingInteger(value)),
  '--pattern': (options, value) => (options.pattern = toByteString(value)),
  '--quoted-pattern': (options, value) =>
    (options.pattern = unquoted(value, 'Invalid quoted string specified for --quoted-pattern.')),
  '--count': (options, value) => (options.count = leadingInteger(value)),
  '--cluster': (options, value) => {
    options.mode = 'cluster';
    options.cluster.command = value;
  },
  '--cluster-replicas': (options, value) => (options.cluster.replicas = leadingInteger(value)),
  '--sni': tls('sni'),
  '--cacert': tls('cacert'),
  '--cacertdir': tls('cacertdir'),
  '--cert': tls('cert'),
  '--key': tls('key'),
  '--tls-ciphers': tls('ciphers'),
  '--tls-ciphersuites': tls('ciphersuites'),
};

const NOT_WITH_DIR = ['-h', '-p', '-s', '-u', '-a', '--pass', '--askpass', '--user', '--tls', '--cluster'];

/** Parses the command line. `args` are the arguments after `cli`. Throws UsageError. */
export function parseCliOptions(args: readonly string[], { env, isTerminal }: Surroundings): CliOptions {
  const options: CliOptions = {
    mode: 'command',
    host: '127.0.0.1',
    port: 6379,
    socket: '',
    user: '',
    password: null,
    asksPassword: false,
    showsPassword: false,
    db: 0,
    resp3: 'no',
    tls: null,
    format: isTerminal || env['FAKETTY'] !== undefined ? 'text' : 'raw',
    delimiters: { items: '\n', replies: '\n' },
    showsPushes: isTerminal,
    repeat: 1,
    intervalMs: 0,
    failsOnError: false,
    quotedInput: false,
    stdinArgument: null,
    evalFile: '',
    pipeTimeoutSeconds: 30,
    pattern: '*',
    count: 10,
    followsRedirects: false,
    cluster: { command: '', replicas: 0, isConfirmed: env['REDISCLI_CLUSTER_YES'] === '1' },
    words: [],
  };
  const given = new Set<string>();
  let i = 0;
  const addresses: string[] = [];
  for (; i < args.length && (args[i].startsWith('-') || options.mode === 'cluster'); i++) {
    const name = args[i];
    // Options may follow the addresses of --cluster.
    if (!name.startsWith('-')) {
      addresses.push(name);
      continue;
    }
    given.add(name);
    if (name === '-2') continue;
    const value = WITH_VALUE[name];
    if (FLAGS[name] !== undefined) FLAGS[name](options, '');
    else if (value !== undefined && i + 1 < args.length) value(options, args[++i]);
    else if (name === '-h') options.mode = 'help';
    else throw new UsageError(`Unrecognized option or bad number of args for: '${name}'`);
    if (options.mode === 'help' || options.mode === 'version') return options;
  }
  if (given.has('-2') && given.has('-3')) throw new UsageError('Options -2 and -3 are mutually exclusive.');
  if (given.has('-2')) options.resp3 = 'no';
  if (given.has('-x') && given.has('-X')) throw new UsageError('Options -x and -X are mutually exclusive.');
  options.words = [...addresses, ...args.slice(i)].map((word) =>
    options.quotedInput ? unquoted(word, 'Invalid quoted string') : toByteString(word),
  );
  options.showsPassword = options.password !== null && !given.has('--no-auth-warning');
  if (options.isDirectory)
    checkDirectory(
      options.socket,
      NOT_WITH_DIR.find((name) => given.has(name)),
    );
  else options.password ??= passwordOf(env);
  return options;
}

/**
 * Returns the password from REDISCLI_AUTH, or else from the file named by SKEIN_AUTH_FILE, as a byte string. Returns
 * null if neither is set.
 */
function passwordOf({ REDISCLI_AUTH: text, SKEIN_AUTH_FILE: path }: Surroundings['env']): string | null {
  // Container platforms pass an unset variable on as an empty one.
  if (text || !path) return text === undefined ? null : toByteString(text);
  try {
    return passwordIn(readFileSync(path));
  } catch (error) {
    throw new UsageError(`Can't open SKEIN_AUTH_FILE '${path}': ${systemReason(error as Error)}`);
  }
}
