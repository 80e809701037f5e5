/** `skein restore`. README.md describes its parts. */

import { createReadStream, createWriteStream, realpathSync } from 'node:fs';
import { join } from 'node:path';
import { pipeline } from 'node:stream/promises';
import { systemFileSystem } from '../../env/file-system.ts';
import { OPEN, realDirectory, systemFiles } from '../../env/files.ts';
import { Claims } from '../../server/persistence/directory-claim.ts';
import { DamageError } from '../../storage/files/damage.ts';
import { sizeOf } from '../../storage/files/record-survey.ts';
import { OfflineData } from '../check/offline-data.ts';
import { counted, say } from '../migrate/migrate-screen.ts';
import { BackupError } from '../transfer/sync-link.ts';
import { showProgress } from '../tune/tune-screen.ts';
import { type Recovered, replayArchive } from './archive-choice.ts';
import { timelinesOf } from './archive-files.ts';
import { listArchive } from './archive-list.ts';
import { type Archive, countKeys } from './archive-replay.ts';
import { replayBeforeFlush } from './before-flush.ts';
import { chooseKeys, KeyRestore } from './chosen-keys.ts';
import { showHistory } from './key-history.ts';
import { KeyRouter } from './key-router.ts';
import { type KeyChoice, parseRestoreOptions, RESTORE_USAGE, type RestoreOptions } from './restore-options.ts';
import { RestoreTarget } from './restore-target.ts';
import { runTool } from './run-backup.ts';
import { CLUSTER_FILE, readClusterBackup, usersFileOf } from './single-backup.ts';
import { surveySnapshot } from './source-snapshot.ts';
import { systemToolHost } from './tool-host.ts';

const DEFAULT_DATABASES = 16;

/** What a restore reads. */
type Kind = 'file' | 'archive' | 'cluster' | 'AOF';

/** Runs `skein restore`, and returns the exit status. */
export function runRestore(args: readonly string[]): Promise<number> {
  return runTool('restore', RESTORE_USAGE, args, async () => {
    const options = parseRestoreOptions(args, process.env);
    const { source, action, flushes, untilMs, timeline } = options;
    const kind = kindOf(options);
    const needsArchive = flushes > 0 || Number.isFinite(untilMs) || timeline !== null || action.kind === 'history';
    if ((kind === 'file' || kind === 'cluster') && needsArchive)
      throw new BackupError(
        `${source} has only one state. --until, --before-flush, --timeline and --history need an archive.`,
      );
    if (action.kind === 'into') return restoreKeys(options, kind, action.keys);
    if (action.kind === 'history') return showHistory(archiveOf(options), options, action.key, action.db);
    if (kind === 'cluster') return explainCluster(source!, action.kind === 'list');
    if (action.kind === 'list') return kind === 'file' ? listFile(source!) : list(archiveOf(options));
    if (source === null && realDirectory(action.files.dir) === null)
      throw new BackupError(`${action.files.dir} is not a directory.`);
    const target = new RestoreTarget(action.files, source);
    await restoreDirectory(options, kind, target).finally(() => target.close());
  });
}

function kindOf({ source, appenddirname, flushes, untilMs, timeline }: RestoreOptions): Kind {
  if (source === null) return 'AOF';
  if (!systemFiles.exists(source)) throw new BackupError(`${source} does not exist.`);
  if (realDirectory(source) === null) return 'file';
  if (systemFiles.exists(join(source, CLUSTER_FILE))) return 'cluster';
  if (timelinesOf(systemFiles, source).length > 0) return 'archive';
  const hasAof = systemFiles.exists(join(source, appenddirname));
  if (hasAof && flushes > 0 && !Number.isFinite(untilMs) && timeline === null) return 'AOF';
  throw new BackupError(`${source} contains no archive and no backup of a cluster.`);
}

function archiveOf({ source, commands, databases, compresses, commandFor }: RestoreOptions): Archive {
  return {
    host: systemToolHost,
    timelines: timelinesOf(systemFiles, source!),
    commands,
    databases,
    compresses,
    commandFor,
  };
}

function explainCluster(source: string, isList: boolean): void {
  const lines = readClusterBackup(systemFiles, source).map(
    ({ file, slots }) => `${join(source, file)}: CLUSTER ADDSLOTSRANGE ${slots.flat().join(' ')}`,
  );
  if (isList) return say(lines.join('\n'));
  throw new BackupError(`This is a backup of a cluster. Restore each of its files on one master:\n${lines.join('\n')}`);
}

async function listFile(source: string): Promise<void> {
  say(`${source} is one snapshot, with ${counted((await surveySnapshot(systemToolHost, source)).keys, 'keys')}.`);
}

function list(archive: Archive): void {
  const { lines, isIntact } = listArchive(archive);
  say(lines.join('\n'));
  if (!isIntact) throw new BackupError('The archive has damaged or missing files, or records that cannot be restored.');
}

/** Loads an archive, or the AOF of a stopped server whose directory is the source. */
function replaySource(options: RestoreOptions, kind: Kind): Recovered {
  if (kind === 'archive') return replayArchive(archiveOf(options), options);
  const journals = join(realpathSync(options.source!), options.appenddirname);
  const claims = new Claims(systemFileSystem);
  const inUse = claims.takePath(journals, journals, `${journals} is in use by a server. Stop it first.`);
  if (inUse !== null) throw new BackupError(inUse);
  try {
    return replayBeforeFlush(journals, options);
  } finally {
    claims.releaseAll();
  }
}

// ---- into a directory

async function restoreDirectory(options: RestoreOptions, kind: Kind, target: RestoreTarget): Promise<void> {
  const { source } = options;
  const isFile = kind === 'file';
  const notes = isFile ? await copyBackup(source!, target.newFile) : writeReplayed(options, kind, target);
  const { keys, expired, databasesNeeded, endOffset } = await surveySnapshot(
    systemToolHost,
    target.newFile,
    Date.now(),
  ).catch((error) => {
    throw isFile && error instanceof DamageError
      ? new BackupError(`${source}, byte ${error.offset}: ${error.errorText}.`)
      : error;
  });
  if (endOffset !== sizeOf(systemFiles, target.newFile)) throw new BackupError(`${source} is not just an RDB file.`);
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

function writeReplayed(options: RestoreOptions, kind: Kind, target: RestoreTarget): readonly string[] {
  const { source } = options;
  const isOwn = source === null || (kind === 'AOF' && realpathSync(source) === target.directory);
  if (isOwn && target.isRaftMember)
    throw new BackupError('A Raft member has no AOF to go back in. Restore a backup or an archive.');
  const { data, notes } = isOwn ? replayBeforeFlush(target.journals, options) : replaySource(options, kind);
  showProgress('Writing the data');
  data.saveRdb(target.newFile, { first: 0, end: data.access.spaces.length });
  return notes;
}

// ---- into a running server

async function restoreKeys(options: RestoreOptions, kind: Kind, choice: KeyChoice): Promise<void> {
  // A wrong address or password must not show only after a long replay, and a connection would not survive that.
  (await KeyRouter.open(choice.target)).close();
  const { data, notes } =
    kind === 'file' || kind === 'cluster' ? await loadBackup(options, kind) : replaySource(options, kind);
  for (const note of notes) say(note);
  const keys = chooseKeys(data, choice);
  if (keys.length === 0) {
    const advice = kind === 'archive' ? ' --history KEY shows when a key existed, and --until goes back to then.' : '';
    throw new BackupError(`No key matches, of ${counted(countKeys(data), 'keys')}. Nothing was changed.${advice}`);
  }
  const router = await KeyRouter.open(choice.target);
  await new KeyRestore(router, choice).run(keys).finally(() => router.close());
}

async function loadBackup({ source, compresses }: RestoreOptions, kind: Kind): Promise<Recovered> {
  const paths =
    kind === 'file' ? [source!] : readClusterBackup(systemFiles, source!).map(({ file }) => join(source!, file));
  let databases = 1;
  for (const path of paths)
    databases = Math.max(databases, (await surveySnapshot(systemToolHost, path)).databasesNeeded);
  const data = new OfflineData({ shards: 1 }, databases, compresses);
  for (const path of paths) {
    showProgress(`Loading ${path}`);
    if (data.loadRdb(path, { first: 0, end: 1 }).endOffset !== sizeOf(systemFiles, path))
      throw new BackupError(`${path} is not just an RDB file.`);
  }
  return { data, notes: [] };
}
