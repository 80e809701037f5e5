/**
 * Takes over the data of a Redis server. No client is served before the end.
 *
 *   1  load     RDB data by all workers, each its own shards; records by one worker, in order, for all shards
 *   2  write    a snapshot of each shard as the base of a new data set, which is made under a working name
 *   3  commit   the data set is moved to its final path beside the Redis files (data-set.ts)
 *
 * Invariant 1: the Redis files are only read until the end of step 3, so a crash leaves them for the next start. After
 *              it the data set is complete and names the Redis files it was made of, and their manifest gets the fence
 *              (redis-fence.ts).
 */
import { statSync } from 'node:fs';
import { systemFiles } from '../../../env/files.ts';
import { readAuxFields } from '../../../storage/files/rdb/rdb-aux.ts';
import { isRdbFile } from '../../../storage/files/rdb/rdb-file-reader.ts';
import type { RdbLoaded } from '../../../storage/files/rdb/rdb-load.ts';
import type { RedisData } from '../../../storage/files/redis-files.ts';
import { redisVersionOf } from '../../../storage/keyspace/rdb/dialects.ts';
import type { RecordsRequest } from '../../threads/thread-messages.ts';
import { type Loaders, loadRdbFile, loadRecordsFile } from './load-requests.ts';

/** Settings for the load; see RdbRules and RecordsRequest. */
export type TakeoverRules = Pick<RecordsRequest, 'loadTruncated' | 'failureStops'> & { checksSums: boolean };

/** The number of keys loaded from RDB data, and of keys left out because they had expired. */
export type LoadTotals = Pick<RdbLoaded, 'keys' | 'expired'>;

/** Loads the files of a Redis server into memory (step 1). */
export async function loadRedisData(data: RedisData, rules: TakeoverRules, loaders: Loaders): Promise<LoadTotals> {
  loaders.log.line('notice', `Taking over the data of ${data.what}`);
  const { loadTruncated, failureStops, checksSums } = rules;
  const total: LoadTotals = { keys: 0, expired: 0 };
  let redisVersion = 0;
  for (const { path, inJournal, mayBeTorn } of data.files) {
    let from = 0;
    if (isRdbFile(systemFiles, path)) {
      const loaded = await loadRdbFile(path, { keepsExpired: inJournal, checksSums }, loaders);
      total.keys += loaded.keys;
      total.expired += loaded.expired;
      if (!inJournal) continue;
      from = loaded.endOffset;
      redisVersion = redisVersionOf('redis', readAuxFields(systemFiles, path).get('redis-ver') ?? '');
    }
    if (from === 0 || from < statSync(path).size)
      await loadRecordsFile({ path, from, mayBeTorn, loadTruncated, failureStops, redisVersion }, loaders);
  }
  return total;
}
