/**
 * Selects the existing file whose owner, group and mode a new file of a data set inherits. Without this, a rewrite by a
 * process of another user, such as a script that runs as root, would lock the usual user out of the data set.
 */
import type { InheritedRights } from '../../env/files.ts';

export const TOP_MANIFEST = 'skein.manifest';

/**
 * Returns the ownership and mode for a new file in `directory`, which is the directory of a data set or of one of its
 * shards. A data set in its temporary `.making` directory inherits from the data set that it will replace.
 */
export function fileRightsIn(directory: string): InheritedRights {
  return { model: `${directory.replace(/(\.making)?([\\/]shard-\d+)?$/, '')}/${TOP_MANIFEST}` };
}

/**
 * Returns the ownership and mode for a new RDB file in `directory`. A base file in a shard directory inherits them; any
 * other RDB file gets undefined, which means the defaults.
 */
export function rdbRightsIn(directory: string): InheritedRights | undefined {
  return /[\\/]shard-\d+$/.test(directory) ? fileRightsIn(directory) : undefined;
}

/** Returns the ownership and mode for a new directory of the data set whose final path is `directory`. */
export function directoryRightsOf(directory: string): InheritedRights {
  return { model: `${directory}/shard-0` };
}
