/** Writes a file under a temporary name, which it loses only after it has been verified. */

import { dirname, join } from 'node:path';
import { statusIfExists } from '../../env/file-system.ts';
import { type Files, hasCode, removeQuietly } from '../../env/files.ts';
import type { Platform } from '../../env/host.ts';
import { BackupError } from './sync-link.ts';
import type { TransferHost } from './transfer-host.ts';

/** Files with this prefix are incomplete. */
export const TEMPORARY_PREFIX = 'temp-';
const SLICE_MS = 10;

/**
 * Calls `write` with a temporary path, and then renames that file to `path`. If `write` throws, the temporary file is
 * removed, and an existing file at `path` stays as it is. `write` must sync the file.
 */
export async function replaceWith<Result>(
  host: TransferHost,
  path: string,
  write: (temporary: string) => Promise<Result>,
) {
  const { files, random } = host;
  if (statusIfExists(files, path)?.isFile() === false) throw new BackupError(`${path} is not a regular file.`);
  const temporary = join(dirname(path), `${TEMPORARY_PREFIX}${random.hex(6)}.rdb`);
  const remove = (): void => removeQuietly(files, temporary);
  const cancelRemoval = host.onExit(remove);
  try {
    const result = await write(temporary);
    files.rename(temporary, path);
    files.syncDirectory(dirname(path));
    return result;
  } finally {
    cancelRemoval();
    remove();
  }
}

/** Creates the directory `path` and its parents, such that a power loss cannot take them. Throws system errors. */
export function makeSyncedDirectory(files: Files, path: string): void {
  const parent = dirname(path);
  if (!files.exists(parent)) makeSyncedDirectory(files, parent);
  files.makeDirectory(path);
  try {
    // An earlier process may have ended between the two calls, so an existing directory needs the sync too.
    files.syncDirectory(parent);
  } catch (error) {
    // The directory may be a volume, or the only one in its parent that this user may read.
    if (!hasCode(error, 'EACCES', 'EPERM', 'EROFS')) throw error;
  }
}

/** Runs a generator to its end, and lets the event loop run between its slices. */
export async function runInSlices<Result>(host: Platform, steps: Iterator<unknown, Result>): Promise<Result> {
  const { uptimeMs } = host.realClock;
  for (let endMs = uptimeMs() + SLICE_MS; ;) {
    const { done, value } = steps.next();
    if (done) return value;
    if (uptimeMs() < endMs) continue;
    await host.nextIteration();
    endMs = uptimeMs() + SLICE_MS;
  }
}
