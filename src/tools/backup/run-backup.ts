/** `skein backup` and `skein restore`. README.md describes their parts. */
import { createReadStream, createWriteStream, realpathSync } from 'node:fs';
import { basename, join } from 'node:path';
import { pipeline } from 'node:stream/promises';
import { OPEN, realDirectory, systemFiles } from '../../env/files.ts';
import { isSystemError } from '../../env/thrown.ts';
import { DamageError, UnknownDataError } from '../../storage/files/damage.ts';
import { sizeOf } from '../../storage/files/record-survey.ts';
import { isReplayError } from '../check/trial-replay.ts';
import { CommandFailed } from '../cli/client-session.ts';
import { UsageError } from '../cli/option-values.ts';
import { counted, flushed, say } from '../migrate/migrate-screen.ts';
import { MigrateError } from '../migrate/peer.ts';
import { BackupError } from '../transfer/sync-link.ts';
import { showProgress } from '../tune/tune-screen.ts';
import { timelinesOf } from './archive-files.ts';
import { replayArchive } from './archive-replay.ts';
import { damageText, listArchive } from './archive-survey.ts';
import { chooseSource, keepArchive } from './archiver.ts';
import {
  BACKUP_USAGE,
  parseBackupOptions,
  parseRestoreOptions,
  RESTORE_USAGE,
  type RestoreOptions,
} from './backup-options.ts';
import { replayBeforeFlush } from './before-flush.ts';
import { RestoreTarget } from './restore-target.ts';
import { backUp, CLUSTER_FILE, readClusterBackup, usersFileOf } from './single-backup.ts';
import { surveySnapshot } from './source-snapshot.ts';

const DEFAULT_DATABASES = 16;
const STOP_SIGNALS = ['SIGINT', 'SIGTERM'] as const;

/** What a restore reads. */
type Kind = 'file' | 'archive' | 'cluster' | 'AOF';

/** Runs `skein backup`, and returns the exit status. */
export function runBackup(args: readonly string[]): Promise<number> {
  return runTool('backup', BACKUP_USAGE, args, async () => {
    const { sources, path, follow } = parseBackupOptions(args, process.env);
    const stop = new AbortController();
    // `process.exit` runs the handlers that remove temporary files. A second signal ends the process at once.
    for (const signal of STOP_SIGNALS) process.once(signal, () => (follow === null ? process.exit(1) : stop.abort()));
    if (follow === null) await backUp(await chooseSource(sources), path);
    else await keepArchive(sources, path, follow, stop.signal);
  });
}

/** Runs `skein restore`, and returns the exit status. */
export function runRestore(args: readonly string[]): Promise<number> {
  return runTool('restore', RESTORE_USAGE, args, async () => {
    const options = parseRestoreOptions(args);
    const kind = kindOf(options);
    if (kind === 'cluster') return explainCluster(options.source!, options.target === null);
    if (kind === 'file' && (options.flushes > 0 || Number.isFinite(options.untilMs)))
      throw new BackupError(`${options.source} has only one state. --until and --before-flush need an archive.`);
    if (options.target === null) return kind === 'file' ? listFile(options.source!) : list(options.source!);
    if (options.source === null && realDirectory(options.target.dir) === null)
      throw new BackupError(`${options.target.dir} is not a directory.`);
    const target = new RestoreTarget(options.target, options.source);
    await restore(options, kind, target).finally(() => target.close());
  });
}

async function runTool(name: string, usage: string, args: readonly string[], work: () => Promise<void>) {
  // A reader that closes the pipe early, such as `head`, must not interrupt the work.
  process.stdout.on('error', () => {});
  try {
    if (args.includes('--help')) process.stdout.write(usage);
    else await work();
    return 0;
  } catch (error) {
    const isExpected = [UsageError, BackupError, MigrateError, CommandFailed].some((kind) => error instanceof kind);
    if (!isExpected && !isReplayError(error) && !isSystemError(error)) throw error;
    // The advice of a DamageError is to restore a backup.
    const isDamage = error instanceof DamageError && !(error instanceof UnknownDataError);
    const text = isDamage ? damageText(error) : (error as Error).message;
    showProgress('');
    process.stderr.write(`${text}\n${error instanceof UsageError ? `See skein ${name} --help.\n` : ''}`);
    return 1;
  } finally {
    await flushed();
  }
}

function kindOf({ source, target, flushes, untilMs }: RestoreOptions): Kind {
  if (source === null) return 'AOF';
  if (!systemFiles.exists(source)) throw new BackupError(`${source} does not exist.`);
  if (realDirectory(source) === null) return 'file';
  if (systemFiles.exists(join(source, CLUSTER_FILE))) return 'cluster';
  if (timelinesOf(source).length > 0) return 'archive';
  const hasAof = target !== null && systemFiles.exists(join(source, target.appenddirname));
  if (hasAof && flushes > 0 && !Number.isFinite(untilMs)) return 'AOF';
  throw new BackupError(`${source} contains no archive and no backup of a cluster.`);
}

function explainCluster(source: string, isList: boolean): void {
  const lines = readClusterBackup(source).map(
    ({ file, slots }) => `${join(source, file)}: CLUSTER ADDSLOTSRANGE ${slots.flat().join(' ')}`,
  );
  if (isList) return say(lines.join('\n'));
  throw new BackupError(`This is a backup of a cluster. Restore each of its files on one master:\n${lines.join('\n')}`);
}

async function listFile(source: string): Promise<void> {
  say(`${source} is one snapshot, with ${counted((await surveySnapshot(source)).keys, 'keys')}.`);
}

function list(archive: string): void {
  const { lines, isIntact } = listArchive(archive);
  say(lines.join('\n'));
  if (!isIntact) throw new BackupError('The archive has damaged or missing files.');
}

async function restore(options: RestoreOptions, kind: Kind, target: RestoreTarget): Promise<void> {
  const { source } = options;
  const isFile = kind === 'file';
  const notes = isFile ? await copyBackup(source!, target.newFile) : writeReplayed(options, kind, target);
  const { keys, expired, databasesNeeded, endOffset } = await surveySnapshot(target.newFile, Date.now()).catch(
    (error) => {
      throw isFile && error instanceof DamageError
        ? new BackupError(`${source}, byte ${error.offset}: ${error.errorText}.`)
        : error;
    },
  );
  if (endOffset !== sizeOf(systemFiles, target.newFile)) throw new BackupError(`${source} is not just an RDB file.`);
  if (keys === 0 && options.flushes > 0)
    throw new BackupError(`There were no keys before that flush. Try --flushes ${options.flushes + 1}.`);
  const { isRaftMember } = target;
  const aside = target.install();
  say(`Restored ${counted(keys, 'keys')} from ${source ?? 'the AOF'} into ${target.directory}.`);
  for (const note of notes) say(note);
  say(`${counted(expired, 'keys')} ${expired === 1 ? 'has' : 'have'} expired since, and will not be served.`);
  if (aside !== null) say(`The old files are in ${aside}.`);
  if (databasesNeeded > DEFAULT_DATABASES) say(`The server needs at least: databases ${databasesNeeded}`);
  if (isRaftMember) say('This member now starts a new Raft group. The other members need empty directories.');
  if (isFile && systemFiles.exists(usersFileOf(source!)))
    say(`The users are not restored. Configure the members with the lines in ${usersFileOf(source!)}.`);
}

/** Copies a backup. The copy is verified afterwards, which also finds a backup that was replaced meanwhile. */
async function copyBackup(source: string, path: string): Promise<string[]> {
  showProgress(`Copying ${source}`);
  await pipeline(createReadStream(source), createWriteStream('', { fd: systemFiles.open(path, OPEN.create) }));
  return [];
}

function writeReplayed({ source, untilMs, flushes, databases }: RestoreOptions, kind: Kind, target: RestoreTarget) {
  if (source === null && target.isRaftMember)
    throw new BackupError('A Raft member has no AOF to go back in. Restore a backup or an archive.');
  const journals = source === null ? target.journals : join(realpathSync(source), basename(target.journals));
  if (kind === 'AOF') target.lock(journals);
  const { data, notes } =
    kind === 'AOF'
      ? replayBeforeFlush(journals, flushes, databases)
      : replayArchive(source!, untilMs, flushes, databases);
  showProgress('Writing the data');
  data.saveRdb(target.newFile, { first: 0, end: data.access.spaces.length });
  return notes;
}
