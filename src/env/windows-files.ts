/**
 * Rename support for Windows, which cannot replace a directory, even an empty one, or a file that any process has open.
 * Virus scanners and indexers briefly open every new file, and a backup may read a snapshot for minutes.
 */
import fs from 'node:fs';
import { dirname, join } from 'node:path';
import type { Files } from './files.ts';
import { pause, sleep } from './pauses.ts';
import { randomHex } from './random.ts';
import { isSystemError } from './thrown.ts';

export const IS_WINDOWS = process.platform === 'win32';

/** The delays between attempts to rename a file. They total one second. */
const DELAYS_MS = [1, 4, 15, 30, 50, 100, 200, 300, 300];

/**
 * Returns true if the error may be caused by another process having the file open. Windows has no error code specific
 * to that case.
 */
function isHeldOpen(error: unknown): boolean {
  return IS_WINDOWS && isSystemError(error) && ['EPERM', 'EACCES', 'EBUSY'].includes(error.code ?? '');
}

const statOf = (path: string): fs.Stats | undefined => fs.lstatSync(path, { throwIfNoEntry: false });

/**
 * Renames with POSIX semantics. While the file is open in another process, blocks and retries for up to a second, then
 * throws the system error.
 */
export function renameOnWindows(from: string, to: string): void {
  // This throws unless the directory is empty.
  if (statOf(to)?.isDirectory() && statOf(from)?.isDirectory()) fs.rmdirSync(to);
  for (let attempt = 0; ; attempt++) {
    try {
      return fs.renameSync(from, to);
    } catch (error) {
      if (attempt === DELAYS_MS.length || !isHeldOpen(error)) throw error;
      sleep(DELAYS_MS[attempt]);
    }
  }
}

/** Renames a file in the thread pool, on any system. On Windows it waits like `renameOnWindows`. */
export async function renameInPool(from: string, to: string): Promise<void> {
  for (let attempt = 0; ; attempt++) {
    try {
      return await fs.promises.rename(from, to);
    } catch (error) {
      if (attempt === DELAYS_MS.length || !isHeldOpen(error)) throw error;
      await pause(DELAYS_MS[attempt]);
    }
  }
}

/**
 * Fallback for replacing the file `to` after a rename failed with `error`. Rethrows `error` unless the cause may be
 * that `to` is open in another process. It first moves `to` aside, which works if the reader permits it, as Node.js and
 * Windows's copy functions do.
 *
 * `to` briefly does not exist, so code that loads it must call `completeReplacement` first.
 */
export function replaceOpenFile(error: unknown, from: string, to: string): void {
  if (!isHeldOpen(error) || statOf(to)?.isFile() !== true) throw error;
  // Use a random name, because a deleted file's name can stay in use until its reader closes it.
  const aside = join(dirname(to), `temp-replaced-${randomHex(4)}`);
  renameOnWindows(from, successorOf(to));
  try {
    renameOnWindows(to, aside);
  } catch (refusal) {
    renameOnWindows(successorOf(to), from);
    throw refusal;
  }
  renameOnWindows(successorOf(to), to);
  fs.rmSync(aside);
}

const successorOf = (path: string): string => `${path}.next`;

/** Completes a `replaceOpenFile` that a crash has interrupted, on any system. Throws the system's error. */
export function completeReplacement(files: Files, path: string): void {
  if (!files.exists(path) && files.exists(successorOf(path))) files.rename(successorOf(path), path);
}
