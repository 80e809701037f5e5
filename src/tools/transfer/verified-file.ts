/** Writes a file under a temporary name, which it loses only after it has been verified. */
import { statSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { removeQuietly, systemFiles } from '../../env/files.ts';
import { nextIteration } from '../../env/pauses.ts';
import { systemRandom } from '../../env/random.ts';
import { BackupError } from './sync-link.ts';

/** Files with this prefix are incomplete. */
export const TEMPORARY_PREFIX = 'temp-';
const SLICE_MS = 10;

/**
 * Calls `write` with a temporary path, and then renames that file to `path`. If `write` throws, the temporary file is
 * removed, and an existing file at `path` stays as it is. `write` must sync the file.
 */
export async function replaceWith<Result>(path: string, write: (temporary: string) => Promise<Result>) {
  if (statSync(path, { throwIfNoEntry: false })?.isFile() === false)
    throw new BackupError(`${path} is not a regular file.`);
  const temporary = join(dirname(path), `${TEMPORARY_PREFIX}${systemRandom.hex(6)}.rdb`);
  const remove = (): void => removeQuietly(systemFiles, temporary);
  process.once('exit', remove);
  try {
    const result = await write(temporary);
    systemFiles.rename(temporary, path);
    systemFiles.syncDirectory(dirname(path));
    return result;
  } finally {
    process.off('exit', remove);
    remove();
  }
}

/** Runs a generator to its end, and lets the event loop run between its slices. */
export async function runInSlices<Result>(steps: Iterator<unknown, Result>): Promise<Result> {
  for (let endMs = performance.now() + SLICE_MS; ; ) {
    const { done, value } = steps.next();
    if (done) return value;
    if (performance.now() < endMs) continue;
    await nextIteration();
    endMs = performance.now() + SLICE_MS;
  }
}
