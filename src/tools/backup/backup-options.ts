/** The command lines of `skein backup` and `skein restore`. */
import { resolve } from 'node:path';
import { type ParseArgsOptionsConfig, parseArgs } from 'node:util';
import { CONNECTION_OPTIONS, CONNECTION_USAGE, connectionOf } from '../cli/connection-options.ts';
import { UsageError } from '../cli/option-values.ts';
import type { Endpoint } from '../migrate/migrate-options.ts';

export const BACKUP_USAGE = `Usage: skein backup <file> [options]                 Write one verified snapshot
       skein backup --follow <directory> [options]    Keep a continuous archive, until stopped

The source is a Skein, Redis or Valkey server. A failed backup never replaces an earlier one. The users of a Raft group
are saved to <file>.acl. For a cluster, <file> is a directory with a snapshot of each master.

${CONNECTION_USAGE}
  --also <host:port>      Another server that may become the master. May be repeated

With --follow. A duration is a number with s, m, h or d:
  --keep <duration>            How far back a restore must be possible. Default: 7d
  --snapshot-every <duration>  Default: 1d
  --segment-every <duration>   When a file of the stream is finished at the latest. Default: 1m
  --metrics-file <path>        A file for the textfile collector of Prometheus's node exporter
`;

export const RESTORE_USAGE = `Usage: skein restore <backup or archive> --dir <directory> [--until <time>] [--before-flush]
       skein restore [<old data directory>] --before-flush --dir <directory>
       skein restore <backup or archive> --list

Replaces the data in a stopped server's directory, and keeps the old files in a subdirectory. If it is interrupted, the
directory has the old data or the new. Restoring an archive or an AOF needs as much memory as the server.

  --dir <directory>  The server's data directory. It is created if it does not exist
  --until <time>     Restore an archive up to this time, such as 2027-01-04T09:30:00Z. Default: its end
  --before-flush     Stop before the last FLUSHALL or FLUSHDB. Without an archive, use the directory's own AOF
  --flushes <count>  With --before-flush: how many flushes to undo. Default: 1
  --list             Verify the archive, and show the times that can be restored, and each flush
  --databases <number>, --appenddirname <name>, --appendfilename <name>, --dbfilename <name>
                     The server's settings, if they are not the defaults
`;

export interface FollowOptions {
  readonly keepMs: number;
  readonly snapshotMs: number;
  readonly segmentMs: number;
  readonly metricsFile: string | null;
}

export interface BackupOptions {
  readonly sources: readonly Endpoint[];
  /** The absolute path of the backup or of the archive. */
  readonly path: string;
  /** Null for a single backup. */
  readonly follow: FollowOptions | null;
}

/** The settings that locate a server's files. */
export interface DataFiles {
  readonly dir: string;
  readonly appenddirname: string;
  readonly appendfilename: string;
  readonly dbfilename: string;
  /** True if the operator has specified one of the names. */
  readonly hasNames: boolean;
}

export interface RestoreOptions {
  /** The absolute path of the backup or of the archive, or null to use the AOF of `target`. */
  readonly source: string | null;
  /** Null with --list. */
  readonly target: DataFiles | null;
  /** In Unix ms, or Infinity. */
  readonly untilMs: number;
  /** The number of flushes to undo, or 0. */
  readonly flushes: number;
  readonly databases: number | null;
}

const TEXT = { type: 'string' } as const;
const FLAG = { type: 'boolean' } as const;
const FOLLOW_OPTIONS = { keep: TEXT, 'snapshot-every': TEXT, 'segment-every': TEXT, 'metrics-file': TEXT };
const UNIT_MS: Readonly<Record<string, number>> = { s: 1000, m: 60_000, h: 3_600_000, d: 86_400_000 };

function parse<Options extends ParseArgsOptionsConfig>(args: readonly string[], options: Options) {
  try {
    return parseArgs({ args: [...args], options, allowPositionals: true });
  } catch (error) {
    throw new UsageError((error as Error).message);
  }
}

/** Parses the arguments after `backup`, and reads the password. Throws UsageError. */
export function parseBackupOptions(args: readonly string[], env: NodeJS.ProcessEnv): BackupOptions {
  const options = {
    ...CONNECTION_OPTIONS,
    ...FOLLOW_OPTIONS,
    follow: TEXT,
    also: { ...TEXT, multiple: true },
  } as const;
  const { values, positionals } = parse(args, options);
  const paths = [...positionals, ...(values.follow === undefined ? [] : [values.follow])];
  if (paths.length !== 1 || paths[0] === '') throw new UsageError('Specify one file, or --follow and a directory.');
  const misplaced = Object.keys(FOLLOW_OPTIONS).find((name) => name in values);
  if (values.follow === undefined && misplaced !== undefined) throw new UsageError(`--${misplaced} needs --follow.`);
  const first = connectionOf(values, env);
  const others = (values.also ?? []).map((text) => {
    const [, host, port] = /^\[?(.+?)\]?:(\d+)$/.exec(text) ?? [];
    if (host === undefined) throw new UsageError('--also takes host:port.');
    return connectionOf({ ...values, host, port, socket: '' }, env);
  });
  const follow = {
    keepMs: durationMs('keep', values.keep ?? '7d'),
    snapshotMs: durationMs('snapshot-every', values['snapshot-every'] ?? '1d'),
    segmentMs: durationMs('segment-every', values['segment-every'] ?? '1m'),
    metricsFile: values['metrics-file'] ?? null,
  };
  return { sources: [first, ...others], path: resolve(paths[0]), follow: values.follow === undefined ? null : follow };
}

function durationMs(name: string, text: string): number {
  const [, count, unit] = /^([1-9]\d{0,5})([smhd])$/.exec(text) ?? [];
  if (count === undefined) throw new UsageError(`--${name} takes a duration such as 90s, 30m, 12h or 7d.`);
  return Number(count) * UNIT_MS[unit];
}

/** Parses the arguments after `restore`. Throws UsageError. */
export function parseRestoreOptions(args: readonly string[]): RestoreOptions {
  const names = { dir: TEXT, appenddirname: TEXT, appendfilename: TEXT, dbfilename: TEXT };
  const options = { ...names, until: TEXT, flushes: TEXT, databases: TEXT, 'before-flush': FLAG, list: FLAG };
  const { values, positionals } = parse(args, options);
  const { dir, until, list, 'before-flush': isBeforeFlush } = values;
  const { appenddirname = 'appendonlydir', appendfilename = 'appendonly.aof', dbfilename = 'dump.rdb' } = values;
  if (positionals.length > 1 || positionals[0] === '') throw new UsageError('Specify one backup or archive.');
  if (positionals.length === 0 && (!isBeforeFlush || list || until !== undefined))
    throw new UsageError('Specify a backup or an archive. Only --before-flush works without one.');
  if (list && (isBeforeFlush || until !== undefined)) throw new UsageError('--list restores nothing.');
  if (!list && !dir) throw new UsageError("Specify the server's data directory with --dir.");
  if (values.flushes !== undefined && !isBeforeFlush) throw new UsageError('--flushes needs --before-flush.');
  if ([appenddirname, appendfilename, dbfilename].some((name) => /^\.{0,2}$|[\\/]/.test(name)))
    throw new UsageError('--appenddirname, --appendfilename and --dbfilename take names, not paths.');
  return {
    source: positionals.length === 0 ? null : resolve(positionals[0]),
    target: list
      ? null
      : {
          dir: resolve(dir!),
          appenddirname,
          appendfilename,
          dbfilename,
          hasNames: 'appenddirname' in values || 'dbfilename' in values,
        },
    untilMs: until === undefined ? Number.POSITIVE_INFINITY : timeMs(until),
    flushes: isBeforeFlush ? count('flushes', values.flushes ?? '1') : 0,
    databases: values.databases === undefined ? null : count('databases', values.databases),
  };
}

function count(name: string, text: string): number {
  if (!/^[1-9]\d{0,8}$/.test(text)) throw new UsageError(`--${name} takes a number.`);
  return Number(text);
}

/** A time needs a zone, because the zone of a container is rarely the operator's. */
function timeMs(text: string): number {
  const [, day] = /^(\d{4}-\d\d-\d\d)[T ]\d\d:\d\d(?::\d\d(?:\.\d+)?)?(?:Z|[+-]\d\d:\d\d)$/.exec(text) ?? [];
  const ms = Date.parse(text.replace(' ', 'T'));
  // Date.parse turns February 30 into a day of March.
  if (day === undefined || Number.isNaN(ms) || !new Date(day).toISOString().startsWith(day))
    throw new UsageError('--until takes a time with its zone, such as 2027-01-04T09:30:00Z or 2027-01-04T10:30+01:00.');
  return ms;
}
