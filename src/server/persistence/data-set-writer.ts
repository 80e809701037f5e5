/**
 * Writes the in-memory data as a new data set: for each shard, a snapshot as its base file and an empty incremental
 * file.
 */
import { type ManifestFile, rdbBaseFileName } from '../../storage/files/aof-manifest.ts';
import {
  beginCreation,
  type DataSet,
  type DataSetLocation,
  finishCreation,
  type Sharding,
} from '../../storage/files/data-set.ts';
import type { HiddenData, Snapshots } from './snapshots.ts';

export interface WrittenDataSet {
  dataSet: DataSet;
  /** The directory to which the previous data set was moved, or null if there was none. */
  aside: string | null;
  keys: number;
  fileBytes: number;
}

/**
 * Writes the data set and moves it to its final path. Calls `started` right after the snapshot point. All journals must
 * be closed. Returns an error message if the snapshot failed, and throws system errors.
 */
export async function writeDataSet(
  location: DataSetLocation,
  sharding: Sharding,
  snapshots: Snapshots,
  started: () => void,
): Promise<WrittenDataSet | string> {
  const written = await writeBases(location, sharding.shards, snapshots, started);
  if (typeof written === 'string') return written;
  return { ...finishCreation(location, sharding, written.bases), keys: written.keys, fileBytes: written.fileBytes };
}

/**
 * Writes only the base files, into the data set's temporary directory. The caller must then call `finishCreation` or
 * `finishReplacing`. Returns an error message if the snapshot failed.
 */
export async function writeBases(
  location: DataSetLocation,
  shards: number,
  snapshots: Snapshots,
  started: () => void,
  hidden: HiddenData | null = null,
): Promise<{ bases: ManifestFile[]; keys: number; fileBytes: number } | string> {
  const directories = beginCreation(location, shards);
  const base = { name: rdbBaseFileName(location.prefix, 1), sequence: 1 };
  const cut = await snapshots.cut(() => true, hidden);
  if (cut === null) throw new Error('data set: Snapshots.cut returned null although its precondition cannot fail');
  started();
  const files = directories.map((directory, shard) => ({
    shards: [shard],
    directory,
    workingName: snapshots.workingName,
    finalName: base.name,
  }));
  const { errorText, keys, fileBytes } = await snapshots.write(cut, files, false);
  if (errorText !== '') return errorText;
  const bases = directories.map(() => base);
  return { bases, keys, fileBytes };
}
