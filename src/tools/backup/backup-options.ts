/** The command line of `skein backup`. */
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
  --replace               Replace even a far larger backup. Default: keep it, write <file>.smaller, and fail

With --follow. A duration is a number with s, min, h, d or w:
  --keep <duration>            How far back a restore must be possible. Default: 7d
  --snapshot-every <duration>  Default: 1d
  --segment-every <duration>   When a file of the stream is finished at the latest. Default: 1min
  --metrics-file <path>        A file for the textfile collector of Prometheus's node exporter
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
  /** True if a single backup may replace a far larger one. */
  readonly replaces: boolean;
  /** Null for a single backup. */
  readonly follow: FollowOptions | null;
}

export const TEXT = { type: 'string' } as const;
export const FLAG = { type: 'boolean' } as const;
const FOLLOW_OPTIONS = { keep: TEXT, 'snapshot-every': TEXT, 'segment-every': TEXT, 'metrics-file': TEXT };
const UNIT_MS: Readonly<Record<string, number>> = { s: 1000, m: 60_000, h: 3_600_000, d: 86_400_000, w: 604_800_000 };

/** Returns the options and the other arguments. Throws UsageError. */
export function parse<Options extends ParseArgsOptionsConfig>(args: readonly string[], options: Options) {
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
    replace: FLAG,
    also: { ...TEXT, multiple: true },
  } as const;
  const { values, positionals } = parse(args, options);
  const paths = [...positionals, ...(values.follow === undefined ? [] : [values.follow])];
  if (paths.length !== 1 || paths[0] === '') throw new UsageError('Specify one file, or --follow and a directory.');
  const misplaced = Object.keys(FOLLOW_OPTIONS).find((name) => name in values);
  if (values.follow === undefined && misplaced !== undefined) throw new UsageError(`--${misplaced} needs --follow.`);
  if (values.follow !== undefined && values.replace) throw new UsageError('--replace cannot be used with --follow.');
  const first = connectionOf(values, env);
  const others = (values.also ?? []).map((text) => {
    const [, host, port] = /^\[?(.+?)\]?:(\d+)$/.exec(text) ?? [];
    if (host === undefined) throw new UsageError('--also takes host:port.');
    return connectionOf({ ...values, host, port, socket: '' }, env);
  });
  const follow = {
    keepMs: durationMs('keep', values.keep ?? '7d'),
    snapshotMs: durationMs('snapshot-every', values['snapshot-every'] ?? '1d'),
    segmentMs: durationMs('segment-every', values['segment-every'] ?? '1min'),
    metricsFile: values['metrics-file'] ?? null,
  };
  return {
    sources: [first, ...others],
    path: resolve(paths[0]),
    replaces: values.replace === true,
    follow: values.follow === undefined ? null : follow,
  };
}

function durationMs(name: string, text: string): number {
  const [, count, unit] = /^([1-9]\d{0,5}) ?(s|min|m|h|d|w)$/i.exec(text) ?? [];
  if (count === undefined) throw new UsageError(`--${name} takes a duration such as 90s, 30min, 12h, 7d or 4w.`);
  // Taking months for minutes would delete the archive.
  if (unit === 'M' || (unit === 'm' && name === 'keep'))
    throw new UsageError(
      `--${name} ${text} is ambiguous. Write ${31 * Number(count)}d for months, or ${count}min for minutes.`,
    );
  return Number(count) * UNIT_MS[unit[0].toLowerCase()];
}

/** Quotes a word for a POSIX shell, if it needs that. */
export function shellWord(word: string): string {
  return /^[\w@%+=:,./-]+$/.test(word) ? word : `'${word.replaceAll("'", "'\\''")}'`;
}
