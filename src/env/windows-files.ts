/**
 * Renames on Windows. It replaces no directory, not even an empty one, and no file that any program has open. Virus
 * scanners and indexers open each new file for a moment, and a backup reads a snapshot for minutes.
 */
import fs from 'node:fs';
import { dirname, join } from 'node:path';
import { pause, sleep } from './pauses.ts';
import { randomHex } from './random.ts';
import { isSystemError } from './thrown.ts';

export const IS_WINDOWS = process.platform === 'win32';

/** The pauses between the attempts at a rename. They add up to a second. */
const DELAYS_MS = [1, 4, 15, 30, 50, 100, 200, 300, 300];

/** Returns true if the error may only say that another program has the file open. Windows has no code for just that. */
function isHeldOpen(error: unknown): boolean {
  return IS_WINDOWS && isSystemError(error) && ['EPERM', 'EACCES', 'EBUSY'].includes(error.code ?? '');
}

const statOf = (path: string): fs.Stats | undefined => fs.lstatSync(path, { throwIfNoEntry: false });

/** Renames as other systems do. Blocks for up to a second while a file is open, then throws the system's error. */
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
 * Replaces the file `to` after a rename has failed with `error`. Throws that, unless a reader can be the cause. An open
 * file can still be moved away, if its reader allows it, as Node.js and the copy functions of Windows do.
 *
 * For a moment there is no file `to`. So its reader calls `completeReplacement` first.
 */
export function replaceOpenFile(error: unknown, from: string, to: string): void {
  if (!isHeldOpen(error) || statOf(to)?.isFile() !== true) throw error;
  // The name can stay taken until the reader is done.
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
export function completeReplacement(path: string): void {
  if (!fs.existsSync(path) && fs.existsSync(successorOf(path))) fs.renameSync(successorOf(path), path);
}
