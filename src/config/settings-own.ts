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
    'The most threads that serve clients. They start when the load needs them. 0 = one per CPU. CONFIG SET changes it while clients go on.',
    { implemented: true, isOnlyChecked: true },
  ),
  integer(
    'min-workers',
    1,
    1,
    60,
    'Workers that run even without load; never more than workers. With connection-routing even, cross-shard ring or cluster-ports, all workers run.',
    { implemented: true, isOnlyChecked: true },
  ),
  integer('worker-idle-time', 30, 1, 86_400, 'Seconds after which a worker that the load does not need ends.', {
    implemented: true,
  }),
  integer(
    'max-workers',
    0,
    0,
    60,
    'The most that CONFIG SET workers accepts; never less than workers at the start. 0 = one per CPU, at least 8.',
    { atStart: true, implemented: true },
  ),
  integer(
    'shards',
    0,
    0,
    256,
    'Parts into which the keys are divided. Fixed when the data set is created. 0 = one per CPU, at most 16.',
    { atStart: true, implemented: true },
  ),
  text(
    'redis-version',
    REDIS_VERSION,
    'The version that INFO, HELLO and scripts report, for clients that choose their features by it. It changes nothing else.',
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
    'How clients are read and written. uring = by io_uring, which needs Node.js 26 and Linux 6.1; node = by Node.js; auto = uring where it works.',
    { atStart: true, implemented: true },
  ),
  choice(
    'cross-shard',
    ['auto', 'ring'],
    'auto',
    "Where a command runs if another worker owns its key. auto = on the client's worker if possible, ring = on the owner if possible.",
    { implemented: true },
  ),
  choice(
    'connection-routing',
    ['slot', 'even'],
    'slot',
    'Which worker serves a connection. slot = only as many workers serve as the load needs, and open connections move to idle workers and to the owner of their keys. even = a new connection goes to the worker with the fewest, and stays there.',
    { implemented: true },
  ),
  custom('shard-appendfsync', new ShardPoliciesCodec(), '', 'Shards with their own appendfsync policy.', {
    implemented: true,
  }),
  choice(
    'dump-dialect',
    ['skein', 'redis-7', 'redis-7.4', 'redis-8', 'valkey-9'],
    'skein',
    'For which server DUMP and redis-cli --rdb write. What it lacks is left out, also by MIGRATE to it. skein = leave nothing out.',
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
    'Durability of some keys: a pattern (as in KEYS) or db:<number>, then none (not in the append-only file), everysec or always. The first match decides. Can be given several times.',
    { implemented: true },
  ),
  custom(
    'memory-rule',
    new MemoryRulesCodec(),
    '',
    'Memory limit for some keys: a pattern (as in KEYS) or db:<number>, the limit (0 = none), and a policy as in maxmemory-policy, which is the default. A key belongs to the first rule that matches. Keys of a rule with noeviction are not evicted for maxmemory either. Can be given several times.',
    { implemented: true },
  ),
  custom(
    'history-rule',
    new HistoryRulesCodec(),
    '',
    'Keeps the earlier values of some keys, for CLIENT SNAPSHOT AT: a pattern (as in KEYS) or db:<number>, then how long, such as 90s, 10m, 1h or 7d. The longest match decides. Can be given several times.',
    { implemented: true },
  ),
  integer(
    'session-db',
    15,
    0,
    2 ** 31 - 1,
    'The database that keeps the sessions of CLIENT ONCE; the last one if there are fewer. It must be the same on all nodes.',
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
    "What to do if Redis files next to Skein's data have changed since Skein loaded them: refuse to start, or load them again and set Skein's data aside.",
    { atStart: true, implemented: true },
  ),
  text('requirepass-file', '', 'File whose only line is the value of requirepass. It is read at the start.', {
    fileOf: 'requirepass',
    atStart: true,
    implemented: true,
  }),
  yesNo(
    'skip-unknown-types',
    'no',
    'Leave out keys of types that Skein does not have (arrays, and those of other modules) when it loads files of Redis or follows a master, and list them in the log. Otherwise the first one stops the start or the replica.',
    { implemented: true },
  ),
  size(
    'snapshot-memory',
    '0',
    0,
    2 ** 35 - 1,
    'Memory for old versions of data that changes while a snapshot is written. While it is full, writes wait. CLIENT SNAPSHOT may use as much again; beyond it the oldest snapshot ends. 0 = 30% of the data, at least 64mb or, if that is less, 30% of maxmemory, and never under 16mb.',
    { implemented: true },
  ),
] as const;
