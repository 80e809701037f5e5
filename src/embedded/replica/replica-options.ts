/** Turns the options `replicaof` and `replica` into settings. */
import { skeinError } from '../errors.ts';
import type { ServerSettings } from '../server-settings.ts';
import type { ReplicaOptions } from './replica-api.ts';

const DEFAULT_PORT = 6379;
const DEFAULT_TIMEOUT_MS = 10_000;
const MAX_TIMEOUT_MS = 2 ** 31 - 1;
const HOST_AND_PORT = /^[^/]+\s[^/]+$/;
const BAD_MASTER = "The option replicaof must be 'host port', or a URL that begins with redis:// or rediss://";
const PASSWORD_SETTING = /^(master|primary)auth(-file)?$/i;

/** The defaults of an embedded replica that differ from those of other servers. */
const DEFAULTS: ServerSettings = {
  // With swapdb, a full sync needs no file, and the old data remains until the new data is completely loaded.
  'repl-diskless-load': 'swapdb',
  // Sentinel must neither promote a replica that is embedded in an application, nor direct clients to it.
  'replica-priority': 0,
  'replica-announced': false,
};

export interface ReplicaPlan {
  /** All settings of the server. */
  readonly settings: ServerSettings;
  readonly timeoutMs: number;
}

/**
 * Validates the replica options, and returns the resulting settings and timeout. Returns null if no master is
 * configured. Throws SKEIN_INVALID_OPTION.
 */
export function replicaPlanOf(given: ServerSettings, options: ReplicaOptions | undefined): ReplicaPlan | null {
  const master = [given.replicaof ?? []].flat().at(-1);
  if (master === undefined || /^no one$/i.test(master)) {
    if (options !== undefined) throw invalid('The option replica needs the option replicaof');
    return null;
  }
  if (typeof master !== 'string') throw invalid(BAD_MASTER);
  const { waitForSync = true, timeout = DEFAULT_TIMEOUT_MS, ...unknown } = options ?? {};
  for (const name of Object.keys(unknown)) throw invalid(`There is no option replica.${name}`);
  if (typeof waitForSync !== 'boolean') throw invalid('The option replica.waitForSync must be true or false');
  if (!isTimeout(timeout)) throw invalid(`The option replica.timeout must be between 1 and ${MAX_TIMEOUT_MS} ms`);
  const defined = Object.fromEntries(Object.entries(given).filter(([, value]) => value !== undefined));
  const settings = { ...DEFAULTS, ...defined, ...(!HOST_AND_PORT.test(master) && urlSettings(master)) };
  // If the master requires a password, open no port by default, because it gives access to the protected data, and to
  // the password through CONFIG GET.
  if (Object.keys(settings).some((name) => PASSWORD_SETTING.test(name))) settings.port ??= false;
  return { settings, timeoutMs: timeout };
}

/** Returns true for a number of milliseconds from 1 to MAX_TIMEOUT_MS. */
export function isTimeout(ms: unknown): boolean {
  return typeof ms === 'number' && ms >= 1 && ms <= MAX_TIMEOUT_MS;
}

/**
 * Converts a `redis://` or `rediss://` URL into settings. Errors do not quote the URL, because it may contain a
 * password.
 */
function urlSettings(text: string): ServerSettings {
  const url = URL.parse(text);
  if (url === null || !/^rediss?:$/.test(url.protocol) || url.hostname === '') throw invalid(BAD_MASTER);
  if (!/^(\/0?)?$/.test(url.pathname + url.search + url.hash))
    throw invalid(
      'The URL of replicaof must not contain a database or query. A replica has all databases: use db.withDatabase()',
    );
  return {
    replicaof: `${url.hostname.replace(/^\[|\]$/g, '')} ${url.port || DEFAULT_PORT}`,
    ...(url.protocol === 'rediss:' && { 'tls-replication': true }),
    ...(url.username !== '' && { masteruser: decoded(url.username) }),
    ...(url.password !== '' && { masterauth: decoded(url.password) }),
  };
}

function decoded(text: string): string {
  try {
    return decodeURIComponent(text);
  } catch {
    throw invalid('In the URL of replicaof, a % in the user or the password must be written as %25');
  }
}

function invalid(message: string): Error {
  return skeinError('SKEIN_INVALID_OPTION', message);
}
