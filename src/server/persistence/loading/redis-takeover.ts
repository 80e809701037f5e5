/**
 * Imports the data of a Redis server (the *takeover*). No client is served until it has finished.
 *
 *   1  load     RDB data: all workers, each for its own shards. AOF records: one worker, in order, for all shards
 *   2  write    a snapshot of each shard becomes the base of a new data set, in a temporary directory
 *   3  commit   the data set is moved to its final path next to the Redis files (data-set.ts)
 *
 * Invariant 1: the Redis files are not modified until step 3 has finished, so after a crash the next start imports them
 *              again. After step 3 the data set is complete and lists the Redis files that it was created from, and the
 *              guard is added to their manifest (redis-guard.ts).
 */
import { readAuxFields } from '../../../storage/files/rdb/rdb-aux.ts';
import { isRdbFile } from '../../../storage/files/rdb/rdb-file-reader.ts';
import type { RdbLoaded } from '../../../storage/files/rdb/rdb-load.ts';
import type { RedisData } from '../../../storage/files/redis-files.ts';
import { redisVersionOf } from '../../../storage/keyspace/rdb/dialects.ts';
import type { RecordsRequest } from '../../threads/thread-messages.ts';
import { type Loaders, loadRdbFile, loadRecordsFile, type RdbRules } from './load-requests.ts';

/** Settings for the load; see RdbRules and RecordsRequest. */
export type TakeoverRules = Pick<RecordsRequest, 'loadTruncated' | 'failureStops'> &
  Pick<RdbRules, 'checksSums' | 'refusesModuleData'>;

/** The number of keys loaded from RDB data, and the number of keys skipped because they had expired. */
export type LoadTotals = Pick<RdbLoaded, 'keys' | 'expired'>;

/** Loads the files of a Redis server into memory (step 1). */
export async function loadRedisData(data: RedisData, rules: TakeoverRules, loaders: Loaders): Promise<LoadTotals> {
  loaders.log.line('notice', `Importing Redis data from ${data.what}`);
  const { loadTruncated, failureStops, ...rdbRules } = rules;
  const { files } = loaders.host;
  const total: LoadTotals = { keys: 0, expired: 0 };
  let redisVersion = 0;
  for (const { path, inJournal, mayBeTorn } of data.files) {
    let from = 0;
    if (!inJournal || isRdbFile(files, path)) {
      const loaded = await loadRdbFile(path, { ...rdbRules, keepsExpired: inJournal }, loaders);
      total.keys += loaded.keys;
      total.expired += loaded.expired;
      if (!inJournal) continue;
      from = loaded.endOffset;
      redisVersion = redisVersionOf('redis', readAuxFields(files, path).get('redis-ver') ?? '');
    }
    if (from === 0 || from < files.status(path).size)
      await loadRecordsFile({ path, from, mayBeTorn, loadTruncated, failureStops, redisVersion }, loaders);
  }
  return total;
}
