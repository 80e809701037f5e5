/**
 * Prevents Redis and Valkey from starting in a directory whose current data they cannot read. They would otherwise
 * start empty, or with the outdated data that Skein once imported. Since version 7 they read
 * `<appenddirname>/<appendfilename>.manifest` at every start, even with `appendonly no`, and if they cannot parse a
 * line they print it and exit. The *guard* is such a line.
 */
import { readWhole, replaceFile } from '../../env/files.ts';
import { GUARD_PREFIX, manifestFileName } from './aof-manifest.ts';
import type { DataSetLocation } from './data-set.ts';
import { fileRightsIn } from './data-set-rights.ts';

const GUARD_LINE =
  `${GUARD_PREFIX} This directory has data of Skein that Redis and Valkey cannot see. To go back to them, run: skein export --help. ` +
  'To start them without what Skein has written, delete this line, or this file if it has no other line.\n';

/** Returns true if Redis's manifest has the guard. Throws system errors. */
export function hasRedisGuard({ files, directory, prefix }: DataSetLocation): boolean {
  const path = `${directory}/${manifestFileName(prefix)}`;
  return files.exists(path) && startsWithGuard(readWhole(files, path));
}

function startsWithGuard(content: Buffer): boolean {
  return content.toString('latin1', 0, GUARD_PREFIX.length) === GUARD_PREFIX;
}

/**
 * Inserts the guard as the first line of Redis's manifest, unless it is already there. Creates the manifest if there is
 * none. Throws system errors.
 */
export function writeRedisGuard({ files, parent, directory, prefix }: DataSetLocation): void {
  const name = manifestFileName(prefix);
  const path = `${directory}/${name}`;
  const content = files.exists(path) ? readWhole(files, path) : Buffer.alloc(0);
  if (startsWithGuard(content)) return;
  if (!files.exists(directory)) {
    files.makeDirectory(directory);
    files.syncDirectory(parent);
  }
  replaceFile(
    files,
    directory,
    name,
    Buffer.concat([Buffer.from(GUARD_LINE, 'latin1'), content]),
    fileRightsIn(directory),
  );
}

/** Returns the content of a manifest without the guard line, that is, as Redis wrote it. */
export function withoutGuardLine(content: Buffer): Buffer {
  return startsWithGuard(content) ? content.subarray(content.indexOf('\n') + 1) : content;
}
