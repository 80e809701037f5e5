/**
 * Stores the replication id and offset in a file next to the journal, from a clean shutdown until the next start. After
 * a crash the file does not exist, because the journal may then contain more or fewer changes than the replicas.
 *
 * Invariant: the file is valid only for the data set id and the journal positions that it lists, and startup removes it
 *            before any data changes.
 */

import { readWhole, replaceFile } from '../../env/files.ts';
import {
  DIALECT_FIELD,
  positionFields,
  positionOfFields,
  type StreamPosition,
} from '../../storage/backlog/stream-position.ts';
import { withChecksumLine } from '../../storage/files/checksum-text.ts';
import { type DataSetLocation, readDataSet } from '../../storage/files/data-set.ts';
import { fileRightsIn } from '../../storage/files/data-set-rights.ts';
import { type JournalMemory, JournalWords } from '../../storage/journal/journal-memory.ts';

const NAME = 'skein.replication';

function format(home: DataSetLocation, memory: JournalMemory, position: StreamPosition): Buffer {
  const heads = Array.from({ length: memory.shards }, (_, shard) => new JournalWords(memory, shard).loadHead());
  // The default dialect is omitted, because earlier versions wrote no dialect and their files must stay valid.
  const fields = positionFields(position).filter(([name, value]) => name !== DIALECT_FIELD || value !== 'redis-7');
  const lines = [['data-set', readDataSet(home)?.id], ['positions', ...heads], ...fields];
  return withChecksumLine(lines.map((words) => `${words.join(' ')}\n`).join(''));
}

/** Writes the file. The journals must be sealed. Throws DamageError and system errors. */
export function savePosition(home: DataSetLocation, memory: JournalMemory, position: StreamPosition): void {
  replaceFile(home.files, home.directory, NAME, format(home, memory, position), fileRightsIn(home.directory));
}

/** Reads and removes the file. The journals must have been recovered. Returns null if there is no valid file. */
export function takeSavedPosition(
  home: DataSetLocation,
  memory: JournalMemory,
  databases: number,
): StreamPosition | null {
  const { files, directory } = home;
  const path = `${directory}/${NAME}`;
  if (!files.exists(path)) return null;
  const content = readWhole(files, path);
  files.remove(path);
  files.syncDirectory(directory);
  const lines = content.toString().split('\n');
  const fields = new Map(lines.map((line) => line.split(' ') as [string, string]));
  const position = positionOfFields(fields, databases);
  return position !== null && content.equals(format(home, memory, position)) ? position : null;
}
