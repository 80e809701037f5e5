/** Writes a file under a temporary name, which it loses only after it has been verified. */

import { dirname, join } from 'node:path';
import { statusIfExists } from '../../env/file-system.ts';
import { removeQuietly } from '../../env/files.ts';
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

/** Runs a generator to its end, and lets the event loop run between its slices. */
export async function runInSlices<Result>(host: Platform, steps: Iterator<unknown, Result>): Promise<Result> {
  const { uptimeMs } = host.realClock;
  for (let endMs = uptimeMs() + SLICE_MS; ; ) {
    const { done, value } = steps.next();
    if (done) return value;
    if (uptimeMs() < endMs) continue;
    await host.nextIteration();
    endMs = uptimeMs() + SLICE_MS;
  }
}
