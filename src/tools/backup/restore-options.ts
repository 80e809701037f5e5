/** The command line of `skein restore`. */
import { resolve } from 'node:path';
import { fromByteString, toByteString } from '../../config/settings-words.ts';
import type { CommandTable } from '../../engine/api/command.ts';
import { COMMANDS } from '../../features/list.ts';
import type { ReplaySettings } from '../check/data-set-replay.ts';
import { connectionOf } from '../cli/connection-options.ts';
import { isYes, UsageError } from '../cli/option-values.ts';
import { type Endpoint, endpointOf } from '../migrate/migrate-options.ts';
import { timeText } from './archive-files.ts';
import { FLAG, parse, shellWord, TEXT } from './backup-options.ts';

export const RESTORE_USAGE = `Usage: skein restore <backup or archive> --dir <directory>           Replace a stopped server's data
       skein restore <backup or archive> --match <pattern> --into <url>    Copy chosen keys into a running server
       skein restore [<old data directory>] --before-flush --dir <directory>
       skein restore <backup or archive> --list
       skein restore <archive> --history <key>

Reading an archive or an AOF, and --into, need as much memory as the server.

Which state. Default: the end of the archive
  --until <time>       A time with its zone, such as 2027-01-04T09:30:00Z or '2027-01-04 10:30 +0100'
  --before-flush       Before the last FLUSHALL or FLUSHDB. Without an archive, use the directory's own AOF
  --flushes <count>    With --before-flush: how many flushes to undo. Default: 1
  --timeline <number>  Use this timeline of the archive, even if an earlier one has far more keys

Into a directory. The old files are kept. If the restore is interrupted, the directory has the old data or the new
  --dir <directory>    The server's data directory. It is created if it does not exist

Into a running Skein, Redis or Valkey server, Raft group or cluster. No other key is changed
  --into <url>         redis://[[user:]password@]host[:port], or rediss://... for TLS
  --match <pattern>    The keys, as in SCAN. May be repeated
  --db <number>        Only this database, also for --history. Default: all
  --replace            Overwrite keys that exist. Default: keep them
  --dry-run            List what would be done, and change nothing
  --accept-losses      Drop data that the target cannot store, such as hash field expiry times, and let it evict keys
  --password-file <path>, --cacert <file>, --cert <file>, --key <file>, --sni <name>, --insecure
                       As in skein backup. The password can also come from REDISCLI_AUTH or SKEIN_AUTH_FILE

Looking
  --list               Verify the archive, and show the times that can be restored, and each flush
  --history <key>      Show when the key was written, expired or deleted, and by which command

The server's settings, if they are not the defaults
  --databases <number>, --appenddirname <name>, --appendfilename <name>, --dbfilename <name>
  --string-compression yes                 Without it, the command needs memory for the uncompressed data
  --rename-command <command>=<new name>    For an archive of Redis or Valkey. May be repeated
`;

/** The settings that locate a server's files. */
export interface DataFiles {
  readonly dir: string;
  readonly appenddirname: string;
  readonly appendfilename: string;
  readonly dbfilename: string;
  /** True if the operator has specified one of the names. */
  readonly hasNames: boolean;
}

/** The keys that go into a running server. Patterns are byte strings. */
export interface KeyChoice {
  readonly target: Endpoint;
  readonly patterns: readonly string[];
  /** Null for all databases. */
  readonly db: number | null;
  readonly replaces: boolean;
  readonly isDryRun: boolean;
  readonly acceptsLosses: boolean;
}

/** Which state of the source the operator wants. */
export interface StateChoice {
  /** In Unix ms, or Infinity. */
  readonly untilMs: number;
  /** The number of flushes to undo, or 0. */
  readonly flushes: number;
  readonly timeline: number | null;
}

type Action =
  | { readonly kind: 'list' }
  | { readonly kind: 'history'; readonly key: string; readonly db: number | null }
  | { readonly kind: 'dir'; readonly files: DataFiles }
  | { readonly kind: 'into'; readonly keys: KeyChoice };

export interface RestoreOptions extends StateChoice, ReplaySettings {
  /** The absolute path of the backup or of the archive, or null to use the AOF of the target directory. */
  readonly source: string | null;
  readonly action: Action;
  readonly appenddirname: string;
  /** The commands under the names that the source has given them. */
  readonly commands: CommandTable;
  /**
   * Returns a command line for the operator that restores another state. `destination` replaces the options that say
   * where the data goes.
   */
  commandFor(state: Partial<StateChoice>, destination?: string): string;
}

const SEVERAL = { ...TEXT, multiple: true } as const;
const ACTIONS = { dir: TEXT, into: TEXT, list: FLAG, history: TEXT };
const STATE = { until: TEXT, 'before-flush': FLAG, flushes: TEXT, timeline: TEXT };
const SETTINGS = { databases: TEXT, 'rename-command': SEVERAL, appenddirname: TEXT, 'string-compression': TEXT };
const LOGIN = { 'password-file': TEXT, cacert: TEXT, cert: TEXT, key: TEXT, sni: TEXT, insecure: FLAG };
const KEYS = { match: SEVERAL, db: TEXT, replace: FLAG, 'dry-run': FLAG, 'accept-losses': FLAG, ...LOGIN };
const OPTIONS = { ...ACTIONS, ...STATE, ...SETTINGS, ...KEYS, appendfilename: TEXT, dbfilename: TEXT };
/** The options that each action takes, besides SETTINGS. */
const TAKEN: Readonly<Record<Action['kind'], readonly string[]>> = {
  list: ['dir', 'appendfilename', 'dbfilename'],
  history: ['until', 'timeline', 'db'],
  into: [...Object.keys(STATE), ...Object.keys(KEYS)],
  dir: [...Object.keys(STATE), 'appendfilename', 'dbfilename'],
};

type Values = ReturnType<typeof parse<typeof OPTIONS>>['values'];

/** Parses the arguments after `restore`, and reads the password. Throws UsageError. */
export function parseRestoreOptions(args: readonly string[], env: NodeJS.ProcessEnv): RestoreOptions {
  const { values, positionals } = parse(args, OPTIONS);
  const { until, timeline, databases, 'before-flush': isBeforeFlush } = values;
  if (positionals.length > 1 || positionals[0] === '')
    throw new UsageError('Specify one backup or archive. Put a pattern, or a time with spaces, in quotes.');
  const kind = (Object.keys(TAKEN) as Action['kind'][]).find((name) => name in values);
  if (kind === undefined || values.dir === '')
    throw new UsageError("Specify a stopped server's data directory with --dir, or a running server with --into.");
  if (positionals.length === 0 && (!isBeforeFlush || kind !== 'dir' || until !== undefined || timeline !== undefined))
    throw new UsageError('Specify a backup or an archive. Only --before-flush with --dir works without one.');
  const misplaced = Object.keys(values).find(
    (name) => !(name === kind || name in SETTINGS || TAKEN[kind].includes(name)),
  );
  if (misplaced !== undefined) throw new UsageError(`--${misplaced} cannot be used with --${kind}.`);
  if (values.flushes !== undefined && !isBeforeFlush) throw new UsageError('--flushes needs --before-flush.');
  const files = filesOf(values);
  return {
    source: positionals.length === 0 ? null : resolve(positionals[0]),
    action: actionOf(kind, values, files, env),
    appenddirname: files.appenddirname,
    untilMs: until === undefined ? Number.POSITIVE_INFINITY : timeMs(until),
    flushes: isBeforeFlush ? count('flushes', values.flushes ?? '1') : 0,
    timeline: timeline === undefined ? null : count('timeline', timeline),
    databases: databases === undefined ? null : count('databases', databases),
    compresses: isYes('string-compression', values['string-compression']),
    commands: commandsOf(values['rename-command'] ?? []),
    commandFor: (state, destination) => {
      const place = destination ?? (kind === 'list' ? '--dir DIRECTORY' : null);
      const kept = Object.entries(values).filter(([name]) => name in SETTINGS || (place === null && !(name in STATE)));
      const words = [...positionals.map(shellWord), ...stateWords(state), ...kept.flatMap(optionWords), place ?? []];
      return `skein restore ${words.flat().join(' ')}`;
    },
  };
}

function actionOf(kind: Action['kind'], values: Values, files: DataFiles, env: NodeJS.ProcessEnv): Action {
  const db = values.db === undefined ? null : values.db === '0' ? 0 : count('db', values.db);
  if (kind === 'list') return { kind };
  if (kind === 'dir') return { kind, files };
  if (kind === 'history') return { kind, key: toByteString(values.history!), db };
  if (values.match === undefined) throw new UsageError("Choose the keys with --match. For all keys, use --match '*'.");
  const { password, tls } = connectionOf({ ...values, host: '', port: '1', socket: '', dir: undefined }, env);
  const target = endpointOf('into', values.into, fromByteString(password), { ...tls, checksHost: true });
  if (tls !== null && target.tls === null) throw new UsageError('With TLS options, --into must begin with rediss://.');
  const keys = {
    target,
    patterns: values.match.map(toByteString),
    db,
    replaces: values.replace === true,
    isDryRun: values['dry-run'] === true,
    acceptsLosses: values['accept-losses'] === true,
  };
  return { kind, keys };
}

function filesOf(values: Values): DataFiles {
  const { appenddirname = 'appendonlydir', appendfilename = 'appendonly.aof', dbfilename = 'dump.rdb' } = values;
  if ([appenddirname, appendfilename, dbfilename].some((name) => /^\.{0,2}$|[\\/]/.test(name)))
    throw new UsageError('--appenddirname, --appendfilename and --dbfilename take names, not paths.');
  const hasNames = 'appenddirname' in values || 'dbfilename' in values;
  return { dir: resolve(values.dir ?? ''), appenddirname, appendfilename, dbfilename, hasNames };
}

function commandsOf(renames: readonly string[]): CommandTable {
  const commands = COMMANDS.copy();
  for (const text of renames) {
    const [, name, newName] = /^([^=\s]+)[=\s](.+)$/.exec(toByteString(text)) ?? [];
    const errorText = name === undefined ? 'it takes COMMAND=NEWNAME' : commands.rename(name, newName);
    if (errorText !== null) throw new UsageError(`--rename-command cannot be applied: ${errorText}.`);
  }
  return commands;
}

function count(name: string, text: string): number {
  if (!/^[1-9]\d{0,8}$/.test(text)) throw new UsageError(`--${name} takes a number.`);
  return Number(text);
}

const DATE_AND_TIME = /^(\d{4}-\d\d-\d\d)[T ](\d\d:\d\d(?::\d\d(?:[.,]\d+)?)?) ?(.*)$/i;
/** Go prints the zone's name after the offset, and JavaScript prints GMT before it. */
const ZONE = /^(?:Z|UTC|GMT|(?:UTC|GMT)?([+-]\d\d)(?::?(\d\d))?(?: [A-Z]+)?)$/i;

/** A time needs a zone, because the zone of a container is rarely the operator's. */
function timeMs(text: string): number {
  const [, day, time, zone] = DATE_AND_TIME.exec(text.trim()) ?? [];
  const refusal = (cause: string): UsageError =>
    new UsageError(
      `${cause}--until takes a time with its zone, such as 2027-01-04T09:30:00Z or 2027-01-04T10:30+01:00.`,
    );
  if (day === undefined) throw refusal('');
  const offset = ZONE.exec(zone);
  if (offset === null)
    throw refusal(zone === '' ? 'The time has no zone. ' : `The zone ${zone} is neither UTC nor an offset from it. `);
  const ms = Date.parse(`${day}T${time.replace(',', '.')}${offset[1] ?? '+00'}:${offset[2] ?? '00'}`);
  // Date.parse turns February 30 into a day of March.
  if (Number.isNaN(ms) || !new Date(day).toISOString().startsWith(day)) throw refusal('There is no such time. ');
  return ms;
}

function stateWords({ untilMs = Number.POSITIVE_INFINITY, flushes = 0, timeline = null }: Partial<StateChoice>) {
  return [
    timeline === null ? [] : `--timeline ${timeline}`,
    Number.isFinite(untilMs) ? `--until ${timeText(untilMs)}` : [],
    flushes === 0 ? [] : `--before-flush${flushes > 1 ? ` --flushes ${flushes}` : ''}`,
  ];
}

/** Returns an option as the operator would type it, but without the password of a URL. */
function optionWords([name, value]: [string, Values[keyof Values]]): string[] {
  if (typeof value === 'boolean') return [`--${name}`];
  return [value ?? []].flat().map((text) => {
    const shown = name === 'into' ? text.replace(/^(\w+:\/\/(?:[^:@]*:)?).*@/, '$1PASSWORD@') : text;
    return `--${name}${shown.startsWith('-') ? '=' : ' '}${shellWord(shown)}`;
  });
}
