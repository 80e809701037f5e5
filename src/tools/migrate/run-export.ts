/** `skein export`: writes the data of a stopped server into one RDB file that Redis or Valkey can load. */
import { statSync } from 'node:fs';
import { resolve } from 'node:path';
import { forEachEntry } from '../../commands/generic/keys-scan.ts';
import { systemFiles } from '../../env/files.ts';
import { isSystemError } from '../../env/thrown.ts';
import { NO_EXPIRY, TYPE_STRING } from '../../storage/keyspace/entry.ts';
import { DIALECTS, type Dialect, isPeerDialectName, PEER_DIALECT_NAMES } from '../../storage/keyspace/rdb/dialects.ts';
import { isLossyIn } from '../../storage/keyspace/rdb/rdb-payload.ts';
import type { OfflineData } from '../check/offline-data.ts';
import { OTHER_STATE } from '../check/other-state.ts';
import { isReplayError, ReplayRefusedError } from '../check/trial-replay.ts';
import { isYes, parseOptions, UsageError } from '../cli/option-values.ts';
import { RedisMemory, redisMemoryText } from './memory-need.ts';
import { parseKinds } from './migrate-options.ts';
import { counted, say } from './migrate-screen.ts';
import { Omissions } from './omissions.ts';
import { type DataSettings, isDataPath, loadStoppedData } from './stopped-data.ts';

const UNEXPORTED = OTHER_STATE.filter(({ isExported }) => !isExported);
/** The size of a collection is extrapolated from this many elements. */
const SAMPLED_ELEMENTS = 100;

const USAGE = `Usage: skein export --rdb <file> --for <server> [--dir <directory>] [options]

Writes all databases and functions of a stopped Skein server or Raft member to one RDB file.
It changes no data in the server's directory, and needs as much memory as the server.

  --for <server>     redis-7 (7.0 and 7.2, and Valkey before 9), redis-7.4 (up to 8.6),
                     redis-8 (8.8 and later), or valkey-9
  --dir <directory>  The server's data directory. Default: data
  --accept-losses    Drop data that the chosen server cannot store, such as hash field expiry times,
                     and list the affected keys
  --accept-missing <kinds>
                     Continue without these kinds of items, which other servers do not load from the file,
                     and list them: ${UNEXPORTED.map(({ name }) => name).join(',')}
  --replace          Overwrite the file if it exists
  --appendonly yes|no, --databases <number>, --appenddirname <name>, --dbfilename <name>, --string-compression yes|no
                     The server's settings. --appendonly is required if both append-only files and an RDB file exist

To load the file, start Redis or Valkey in a new directory that contains it, named dump.rdb (with appendonly no) or
appendonly.aof (with appendonly yes).
`;

const TEXT = { type: 'string' } as const;
const FLAG = { type: 'boolean' } as const;
const OPTIONS = {
  rdb: TEXT,
  for: TEXT,
  dir: TEXT,
  appendonly: TEXT,
  databases: TEXT,
  'string-compression': TEXT,
  appenddirname: TEXT,
  dbfilename: TEXT,
  'accept-losses': FLAG,
  replace: FLAG,
  'accept-missing': { ...TEXT, multiple: true } as const,
};

interface ExportOptions extends DataSettings {
  readonly file: string;
  readonly dialect: Dialect;
  readonly acceptsLosses: boolean;
  readonly acceptedMissing: readonly string[];
  readonly replaces: boolean;
}

/** Runs `skein export`, and returns the exit status. */
export async function runExport(args: readonly string[]): Promise<number> {
  try {
    if (args.includes('--help') || args.includes('-h')) process.stdout.write(USAGE);
    else exportData(parse(args));
    return 0;
  } catch (error) {
    if (!(error instanceof UsageError || isReplayError(error) || isSystemError(error))) throw error;
    const hint =
      error instanceof UsageError ? `${error.message.endsWith('.') ? '' : '.'} See skein export --help.` : '';
    process.stderr.write(`${error.message}${hint}\n`);
    return 1;
  }
}

function exportData(options: ExportOptions): void {
  const { file, dialect } = options;
  if (isDataPath(file, options))
    throw new ReplayRefusedError(`${file} belongs to the data of the server. Choose another file.`);
  if (systemFiles.exists(file) && !options.replaces)
    throw new ReplayRefusedError(`${file} exists. --replace overwrites it.`);
  const { data, path, kind } = loadStoppedData(options);
  const omissions = lossesOf(data, options);
  for (const one of UNEXPORTED) omissions.recordMissing(one, one.stored(data));
  const obstacles = omissions.obstacles();
  if (obstacles.length > 0) throw new ReplayRefusedError(obstacles.join('\n'));
  const { keys } = data.saveRdb(file, { first: 0, end: data.access.spaces.length }, dialect);
  omissions.list();
  say(`Wrote ${counted(keys, 'keys')} from ${path} into ${file}, for ${dialect.name}.`);
  // An RDB file is replaced atomically, so it can be exported while its server runs. It may be outdated, so report its
  // time.
  if (kind === 'snapshot')
    say(`This is the snapshot of ${statSync(path).mtime.toISOString()}. Later writes are not in it.`);
  if (kind === 'raft')
    say('This is the log of one member. Only the last leader is guaranteed to have all acknowledged writes.');
  say(redisMemoryText(redisMemoryOf(data)));
}

function lossesOf({ access: { spaces } }: OfflineData, options: ExportOptions): Omissions {
  const omissions = new Omissions({ ...options, skipsUnknownTypes: false });
  for (let db = 0; db < spaces[0].databases; db++) {
    forEachEntry(spaces, db, (ks, h) => {
      if (!isLossyIn(ks, h, options.dialect)) return;
      ks.key(h);
      omissions.recordLossy(db, ks.kBuf.toString('latin1', ks.kStart, ks.kEnd));
    });
  }
  return omissions;
}

function redisMemoryOf({ access: { spaces } }: OfflineData): RedisMemory {
  const memory = new RedisMemory();
  for (let db = 0; db < spaces[0].databases; db++) {
    forEachEntry(spaces, db, (ks, h) => {
      if (ks.expiryOf(h) !== NO_EXPIRY) memory.addExpiries(1);
      if (ks.typeOf(h) !== TYPE_STRING) return memory.addOther(ks.uncompressedMemoryOf(h, SAMPLED_ELEMENTS));
      ks.key(h);
      memory.addString(ks.kEnd - ks.kStart, ks.valueBytes(h));
    });
  }
  return memory;
}

function parse(args: readonly string[]): ExportOptions {
  const values = parseOptions(args, OPTIONS);
  const { rdb, appendonly, databases, dir = 'data', appenddirname = 'appendonlydir', dbfilename = 'dump.rdb' } = values;
  if (rdb === undefined) throw new UsageError('Specify the output file with --rdb.');
  if (values.for === undefined || !isPeerDialectName(values.for))
    throw new UsageError(`--for takes one of ${PEER_DIALECT_NAMES.join(', ')}.`);
  if (databases !== undefined && !/^[1-9]\d{0,8}$/.test(databases)) throw new UsageError('--databases takes a number.');
  return {
    file: resolve(rdb),
    dialect: DIALECTS[values.for],
    dir,
    appenddirname,
    dbfilename,
    appendonly: appendonly === undefined ? null : isYes('appendonly', appendonly),
    compresses: isYes('string-compression', values['string-compression']),
    databases: databases === undefined ? null : Number(databases),
    acceptsLosses: values['accept-losses'] === true,
    acceptedMissing: parseKinds(values['accept-missing']),
    replaces: values.replace === true,
  };
}
