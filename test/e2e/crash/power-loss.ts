/**
 * Simulates power loss without the kernel. A plant makes the server log, after every sync, the file size at the start
 * of that sync. After a kill, the test drops what no sync covered. A real power loss may keep any unsynced pages, so
 * the test sometimes keeps a part, with holes. Creations and renames are undone if their directory was not synced
 * since. Removals are kept, because that combination is the worst case.
 */
import { existsSync, linkSync, mkdirSync, readFileSync, renameSync, rmSync, writeFileSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { COMMIT_LOG } from '../../../src/storage/files/data-set.ts';
import { type Plant, planted } from '../../support/planted-server.ts';
import { cutFile, fileBytes, increments, zeroBytes } from './data-files.ts';
import { recordFaults } from './fault-tally.ts';

const SYNC_LOG = 'synced-sizes.txt';
/**
 * This directory keeps hard links to the files that renames replaced, and the commit log as it was at its last sync.
 */
const REPLACED = 'replaced';
const PAGE_BYTES = 4096;

const NOTE_SYNCS: Plant = {
  file: 'src/env/files.ts',
  text: 'fs.fdatasyncSync(fd);',
  replacement: `const before = fs.fstatSync(fd).size;
    const path = fs.readlinkSync('/proc/self/fd/' + fd);
    fs.fdatasyncSync(fd);
    if (path.endsWith('/${COMMIT_LOG}')) {
      fs.copyFileSync(path, process.env.SKEIN_REPLACED + '/copying');
      fs.renameSync /* as a whole */(process.env.SKEIN_REPLACED + '/copying', process.env.SKEIN_REPLACED + '/${COMMIT_LOG}');
    }
    fs.appendFileSync(process.env.SKEIN_SYNC_LOG, before + ' ' + path + '\\n');`,
};

/**
 * Returns source code that appends a line to the sync log: the event name `word` and the values of the `paths`
 * expressions, separated by tabs.
 */
const note = (word: string, ...paths: string[]): string =>
  `fs.appendFileSync(process.env.SKEIN_SYNC_LOG, ['${word}', ${paths.join(', ')}].join('\\t') + '\\n');`;

const NOTE_NAMES: readonly Plant[] = [
  {
    file: 'src/env/files.ts',
    text: "const fd = fs.openSync(path, 'wx+',",
    replacement: `${note('made', 'path')} const fd = fs.openSync(path, 'wx+',`,
  },
  {
    file: 'src/env/files.ts',
    text: 'fs.renameSync(from, to);',
    replacement: `const kept = process.env.SKEIN_REPLACED + '/' + process.hrtime.bigint();
    if (fs.existsSync(to) && fs.statSync(to).isFile()) fs.linkSync(to, kept);
    ${note('renamed', 'from', 'to', 'kept')}
    fs.renameSync(from, to);`,
  },
  {
    file: 'src/env/files.ts',
    text: 'fs.fsyncSync(fd);',
    replacement: `fs.fsyncSync(fd); ${note('directory', 'path')}`,
  },
];

/**
 * Returns start options for a server that logs its syncs, file creations and renames in `directory`, for use by
 * `losePower`.
 */
export function withNotedSyncs(directory: string, plants: readonly Plant[] = []) {
  const replaced = join(directory, REPLACED);
  mkdirSync(replaced, { recursive: true });
  const env = { SKEIN_SYNC_LOG: join(directory, SYNC_LOG), SKEIN_REPLACED: replaced };
  return planted([NOTE_SYNCS, ...NOTE_NAMES, ...plants], env);
}

/** Undoes creations and renames since the last sync of their directory, newest first, and removes them from the log. */
function loseNames(directory: string): void {
  const log = join(directory, SYNC_LOG);
  const lines = existsSync(log) ? readFileSync(log, 'utf8').trimEnd().split('\n') : [];
  const synced = new Set<string>();
  for (const line of lines.reverse()) {
    const [word, path, to, kept] = line.split('\t');
    if (word === 'directory') synced.add(path);
    else if (word === 'made' && !synced.has(dirname(path))) rmSync(path, { force: true });
    else if (word === 'renamed' && !synced.has(dirname(to)) && existsSync(to)) {
      renameSync(to, path);
      if (existsSync(kept)) linkSync(kept, to);
    }
  }
  const sizes = lines.reverse().filter((line) => !line.includes('\t'));
  writeFileSync(log, sizes.map((line) => `${line}\n`).join(''));
}

/** How many bytes of a file were on stable storage when the server died. */
function syncedBytes(directory: string, path: string): number {
  const log = join(directory, SYNC_LOG);
  const lines = existsSync(log) ? readFileSync(log, 'utf8').trimEnd().split('\n') : [];
  const last = lines.findLast((line) => line.endsWith(` ${path}`));
  // The file was never synced, because a rewrite has only just created it.
  if (last === undefined) return 0;
  return Math.min(Number(last.split(' ')[0]), fileBytes(path));
}

/**
 * Drops each shard's unsynced bytes, entirely or from a random offset, and may zero a remaining page. Returns the bytes
 * dropped.
 */
export function losePower(directory: string, shards: number, roll: (limit: number) => number): number {
  let dropped = 0;
  recordFaults('losses of power');
  loseNames(directory);
  const [commitLog, syncedLog] = [join(directory, 'appendonlydir', COMMIT_LOG), join(directory, REPLACED, COMMIT_LOG)];
  // The kernel may also have written the newest content back by itself.
  if (existsSync(commitLog) && existsSync(syncedLog) && roll(2) === 0) renameSync(syncedLog, commitLog);
  const paths = Array.from({ length: shards }, (_, shard) => increments(directory, shard)).flat();
  for (const path of paths) {
    const synced = syncedBytes(directory, path);
    const unsynced = fileBytes(path) - synced;
    const kept = synced + (roll(2) === 0 ? 0 : roll(unsynced + 1));
    dropped += fileBytes(path) - kept;
    cutFile(path, kept);
    const page = Math.ceil((synced + roll(kept - synced + 1)) / PAGE_BYTES) * PAGE_BYTES;
    if (roll(2) === 0 && page + PAGE_BYTES <= kept) zeroBytes(path, page, page + PAGE_BYTES);
  }
  return dropped;
}
