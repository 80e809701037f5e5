/** Writes memory as a new data set: for each shard a snapshot as its base, and an empty increment. */
import { type ManifestFile, rdbBaseFileName } from '../../storage/files/aof-manifest.ts';
import {
  beginMaking,
  type DataSet,
  type DataSetLocation,
  finishMaking,
  type Sharding,
} from '../../storage/files/data-set.ts';
import { type HiddenData, type Snapshots, WORKING_NAME } from './snapshots.ts';

export interface WrittenDataSet {
  dataSet: DataSet;
  /** Where the previous data set is now, or null if there was none. */
  aside: string | null;
  keys: number;
  fileBytes: number;
}

/**
 * Writes the data set and moves it to its final path. Calls `started` after the cut. No journal may be open. Returns an
 * error text if it failed, and throws system errors.
 */
export async function writeDataSet(
  location: DataSetLocation,
  sharding: Sharding,
  snapshots: Snapshots,
  started: () => void,
): Promise<WrittenDataSet | string> {
  const written = await writeBases(location, sharding.shards, snapshots, started);
  if (typeof written === 'string') return written;
  return { ...finishMaking(location, sharding, written.bases), keys: written.keys, fileBytes: written.fileBytes };
}

/** Writes only the bases, under the working name of the data set. `finishMaking` or `finishReplacing` must follow. */
export async function writeBases(
  location: DataSetLocation,
  shards: number,
  snapshots: Snapshots,
  started: () => void,
  hidden: HiddenData | null = null,
): Promise<{ bases: ManifestFile[]; keys: number; fileBytes: number } | string> {
  const directories = beginMaking(location, shards);
  const base = { name: rdbBaseFileName(location.prefix, 1), sequence: 1 };
  const cut = await snapshots.cut(() => true, hidden);
  if (cut === null) throw new Error('data set: there was no cut');
  started();
  const files = directories.map((directory, shard) => ({
    shards: [shard],
    directory,
    workingName: WORKING_NAME,
    finalName: base.name,
  }));
  const { errorText, keys, fileBytes } = await snapshots.write(cut, files, false);
  if (errorText !== '') return errorText;
  const bases = directories.map(() => base);
  return { bases, keys, fileBytes };
}
