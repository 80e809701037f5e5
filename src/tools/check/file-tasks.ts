/** The tasks of `skein check`: each verifies one file, or the files of one shard, which continue each other. */
import { addressLimits } from '../../env/address-space.ts';
import { systemFiles } from '../../env/files.ts';
import { isSystemError } from '../../env/thrown.ts';
import { COMMANDS } from '../../features/list.ts';
import { loadableCommand } from '../../server/persistence/loading/redis-records.ts';
import { type CheckedFile, checkFiles, type FileTask } from '../../storage/files/file-check.ts';
import type { ValueValidator } from '../../storage/files/rdb/rdb-survey.ts';
import { RdbValueReader, READ } from '../../storage/keyspace/rdb/rdb-value-reader.ts';
import { poolCapacity } from '../../storage/shard/pool-capacity.ts';
import { ShardAccess } from '../../storage/shard/shard-access.ts';
import { createSharedMemory } from '../../storage/shard/shared-memory.ts';
import { DamagedRdbError } from '../../storage/types/encodings/rdb-reader.ts';

/** The thread number in the temporary memory that values are read into. */
const THREAD = 1;
const BLOCKS_PER_STEP = 4096;

/** What was found, or the message of the system error that has kept a file from being read. */
export type Finding = CheckedFile | string;

let validateValue: ValueValidator | undefined;

/** Reads the files of a task as a start does. */
export function runFileTask(task: FileTask): Finding {
  try {
    return checkFiles(systemFiles, task, {
      record: (path, offset, args) => loadableCommand(path, offset, args, COMMANDS),
      value: (rdbType, from) => (validateValue ??= valueValidator())(rdbType, from),
    });
  } catch (error) {
    if (!isSystemError(error)) throw error;
    return error.message;
  }
}

/** Reads a value like a start does, into temporary memory, and frees it. */
export function valueValidator(): ValueValidator {
  const capacity = poolCapacity(addressLimits(), 1);
  const shared = createSharedMemory({ shards: 1, workers: 1, databases: 1, ...capacity, hashKey: [1, 2] });
  const [space] = new ShardAccess(shared, THREAD, THREAD).spaces;
  const { values } = space;
  const reader = new RdbValueReader(space);
  return (rdbType, from) => {
    const outcome = reader.read(rdbType, from);
    const { type, root, encoding } = reader;
    if (outcome === READ.ok && root !== 0) values.drop(type, root, encoding);
    while (values.freeStep(BLOCKS_PER_STEP));
    if (outcome === READ.damaged) throw reader.damage!;
    if (outcome === READ.outOfMemory) throw new DamagedRdbError('a value that is larger than the memory of a shard');
  };
}
