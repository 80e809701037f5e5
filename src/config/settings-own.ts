/** Settings that Redis does not have. */
import { choice, custom, integer, size, text, yesNo } from './setting.ts';
import { YesNoOrPartsCodec } from './settings-codec.ts';
import { ShardPoliciesCodec } from './settings-codec-lists.ts';
import { DurabilityRulesCodec, HistoryRulesCodec, MemoryRulesCodec } from './settings-codec-rules.ts';
import { REDIS_VERSION } from './version.ts';

/**
 * Accepts x.y.z with each component at most 255, because scripts receive the version as a number with one byte per
 * component.
 */
function isVersion(value: string): boolean {
  return /^\d+\.\d+\.\d+$/.test(value) && value.split('.').every((part) => part.length <= 3 && Number(part) <= 255);
}

export const OWN_SETTINGS = [
  integer(
    'workers',
    0,
    0,
    60,
    'Maximum number of worker threads that serve clients. Workers start on demand. 0 = one per CPU. CONFIG SET changes it without interrupting clients.',
    { implemented: true, isOnlyChecked: true },
  ),
  integer(
    'min-workers',
    1,
    1,
    60,
    'Number of worker threads that keep running without load, capped by the workers setting. With connection-routing even, cross-shard ring or cluster-ports, all workers run.',
    { implemented: true, isOnlyChecked: true },
  ),
  integer('worker-idle-time', 30, 1, 86_400, 'Seconds after which a worker thread that is no longer needed exits.', {
    implemented: true,
  }),
  integer(
    'max-workers',
    0,
    0,
    60,
    'Highest value that CONFIG SET workers accepts. It is never lower than the value of workers at startup. 0 = one per CPU, at least 8.',
    { atStart: true, implemented: true },
  ),
  integer(
    'shards',
    0,
    0,
    256,
    'Number of shards into which the keyspace is partitioned. Fixed when the dataset is created. 0 = one per CPU, at most 16.',
    { atStart: true, implemented: true },
  ),
  text(
    'redis-version',
    REDIS_VERSION,
    'The version that INFO, HELLO and scripts report, for clients that enable features based on the version. It has no other effect.',
    {
      check: (value) => (isVersion(value) ? null : 'argument must be three numbers up to 255, such as 8.0.0'),
      atStart: true,
      implemented: true,
    },
  ),
  custom(
    'cluster-slot-stats-enabled',
    new YesNoOrPartsCodec(['cpu', 'net', 'mem']),
    'no',
    'Estimate the time and traffic of each hash slot for CLUSTER SLOT-STATS, which then also works without cluster-ports.',
    { implemented: true },
  ),
  choice(
    'io-backend',
    ['auto', 'uring', 'node'],
    'auto',
    'I/O backend for client connections. uring = io_uring, which requires Linux 6.1; node = Node.js sockets; auto = uring where available.',
    { atStart: true, implemented: true },
  ),
  choice(
    'cross-shard',
    ['auto', 'ring'],
    'auto',
    "Where pipelined commands run if another worker owns their key. auto = on the client's worker, ring = on the owner if it is free in time.",
    { implemented: true },
  ),
  choice(
    'connection-routing',
    ['slot', 'even'],
    'slot',
    'Which worker serves a connection. slot = use only as many workers as the load requires, and move open connections to idle workers and to the worker that owns their keys. even = assign each new connection permanently to the worker with the fewest connections.',
    { implemented: true },
  ),
  custom('shard-appendfsync', new ShardPoliciesCodec(), '', 'Overrides the appendfsync policy for individual shards.', {
    implemented: true,
  }),
  choice(
    'dump-dialect',
    ['skein', 'redis-7', 'redis-7.4', 'redis-8', 'valkey-9'],
    'skein',
    'Target server for the output of DUMP and redis-cli --rdb. Data that the target does not support is omitted, also by MIGRATE to that server. skein = omit nothing.',
    { implemented: true },
  ),
  yesNo(
    'aof-strict-everysec',
    'no',
    'What everysec does when fsync is slow. yes = writes wait, so a power failure loses at most two seconds of writes. no = keep serving and warn, as Redis does.',
    { implemented: true },
  ),
  custom(
    'durability-rule',
    new DurabilityRulesCodec(),
    '',
    'Durability of matching keys: a pattern (as in KEYS) or db:<number>, then none (not written to the AOF), everysec or always. The first matching rule applies. Can be given several times.',
    { changesData: true, notWhileLoading: true, implemented: true },
  ),
  custom(
    'memory-rule',
    new MemoryRulesCodec(),
    '',
    'Memory limit for matching keys: a pattern (as in KEYS) or db:<number>, the limit (0 = none), and an optional eviction policy (default: maxmemory-policy). A key belongs to the first rule that matches. Keys of a rule with noeviction are not evicted for maxmemory either. Can be given several times.',
    { changesData: true, notWhileLoading: true, implemented: true },
  ),
  custom(
    'history-rule',
    new HistoryRulesCodec(),
    '',
    'Retains previous values of matching keys for CLIENT SNAPSHOT AT: a pattern (as in KEYS) or db:<number>, then the retention time, such as 90s, 10m, 1h or 7d. If several rules match, the longest retention time applies. Can be given several times.',
    { changesData: true, implemented: true },
  ),
  integer(
    'session-db',
    15,
    0,
    2 ** 31 - 1,
    'The database that stores CLIENT ONCE sessions. If it does not exist, the highest-numbered database is used. It must be the same on all nodes.',
    { atStart: true, implemented: true },
  ),
  integer(
    'session-timeout',
    3600,
    1,
    2 ** 31 - 1,
    'Seconds for which a session of CLIENT ONCE is kept after its last new request.',
    { implemented: true },
  ),
  choice(
    'changed-redis-files',
    ['refuse', 'load'],
    'refuse',
    "What to do if Redis files next to Skein's data have changed since Skein loaded them: refuse to start, or load them again and move Skein's data aside.",
    { atStart: true, implemented: true },
  ),
  text('requirepass-file', '', 'File that contains the value of requirepass on a single line. It is read at startup.', {
    fileOf: 'requirepass',
    atStart: true,
    implemented: true,
  }),
  yesNo(
    'skip-unknown-types',
    'no',
    "Skip and log keys of unsupported types (those of other modules) when loading Redis files or replicating from a master. Otherwise the first such key aborts startup or replication, and so do a module's indexes at startup.",
    { implemented: true },
  ),
  yesNo(
    'string-compression',
    'no',
    'Keep strings of 64 bytes to 1 MiB compressed in memory, with dictionaries that the server samples by itself. Changing it converts the existing keys in the background.',
    { implemented: true },
  ),
  size(
    'snapshot-memory',
    '0',
    0,
    2 ** 35 - 1,
    'Memory limit for old versions of data that is modified while a snapshot is written. Writes wait while the limit is reached. CLIENT SNAPSHOT may use the same amount again; above that, the oldest snapshot is closed. 0 = 30% of the data, but at least the smaller of 64mb and 30% of maxmemory, and never less than 16mb.',
    { implemented: true },
  ),
] as const;
