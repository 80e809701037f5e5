/** Creates data sets whose bases consist of records, as earlier versions wrote them for CONFIG SET appendonly yes. */
import { OPEN } from '../../../../src/env/files.ts';
import {
  beginCreation,
  type DataSet,
  type DataSetLocation,
  moveCreation,
  peekDataSet,
  type Sharding,
  sealCreation,
  sweepCreation,
} from '../../../../src/storage/files/data-set.ts';
import { beginIncrement } from '../../../../src/storage/files/journal-file.ts';
import { Journal } from '../../../../src/storage/journal/journal.ts';
import {
  createJournalMemory,
  JournalWords,
  openJournal,
  POLICY,
} from '../../../../src/storage/journal/journal-memory.ts';
import { THRESHOLDS } from '../../../../src/thresholds.ts';

/** Writes the records of a shard. It calls `next` after each record. */
export type StateSource = (shard: number, writer: { journal: Journal; next(): void }) => void;

/** Replaces the data set. A step that throws stands for a crash, so nothing is cleaned up after it. */
export function replaceDataSet(
  location: DataSetLocation,
  sharding: Sharding,
  source: StateSource,
  starts: readonly number[] = [],
): DataSet {
  const base = { name: `${location.prefix}.1.base.aof`, sequence: 1 };
  for (const [shard, directory] of beginCreation(location, sharding.shards).entries())
    writeBase(location, `${directory}/${base.name}`, shard, sharding.shards, source);
  sealCreation(location, sharding, base, starts);
  moveCreation(location, false);
  sweepCreation(location);
  return peekDataSet(location)!;
}

function writeBase(location: DataSetLocation, path: string, shard: number, shards: number, source: StateSource): void {
  const { files } = location;
  const position = THRESHOLDS.firstPosition;
  const memory = createJournalMemory(shards);
  const file = beginIncrement(location, files.open(path, OPEN.create), { shard, shards, start: position });
  openJournal(memory, shard, { ...file, position, policy: POLICY.no });
  const journal = new Journal(memory, shard, files);
  const next = (): void => {
    journal.publish();
    if (journal.head() - journal.written() > 2 ** 20) journal.drain();
    journal.begin(0);
  };
  journal.begin(0);
  source(shard, { journal, next });
  next();
  journal.drain();
  // A base ends with an empty batch that declares all its records durable.
  new JournalWords(memory, shard).storeDurable(journal.head());
  journal.seal();
  files.syncData(file.fd);
  files.close(file.fd);
}
