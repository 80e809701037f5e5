/** The settings of masters, replicas and the change feed. */
import type { NamesOf } from '../../config/setting.ts';
import { choice, custom, INT_MAX, integer, LONG_MAX, size, text, yesNo } from '../../config/setting.ts';
import { Refusal, type RewriteLine, type SettingValue, WordsCodec } from '../../config/settings-codec.ts';
import { WRONG_COUNT } from '../../config/settings-codec-lists.ts';
import { joinWords, parseLooseInteger } from '../../config/settings-words.ts';
import { PEER_DIALECT_NAMES } from '../../storage/keyspace/rdb/dialects.ts';

class MasterCodec extends WordsCodec {
  readonly accepts = 'host port | no one';
  parse(words: string[]): string | Refusal {
    if (words.length !== 2) return new Refusal(WRONG_COUNT);
    if (words[0].toLowerCase() === 'no' && words[1].toLowerCase() === 'one') return '';
    const port = parseLooseInteger(words[1]);
    if (port === null || port < 0n || port > 65535n) return new Refusal('Invalid master port');
    return `${words[0]} ${port}`;
  }
  rewrite(value: SettingValue): RewriteLine[] {
    return value === '' ? [] : [{ words: joinWords((value as string).split(' ')), force: true }];
  }
}

/** The replication settings that exist only in Skein, not in Redis. */
export const OWN_REPLICATION_SETTINGS = [
  text('masterauth-file', '', 'File whose only line is the value of masterauth. It is read at the start.', {
    fileOf: 'masterauth',
    atStart: true,
    implemented: true,
  }),
  yesNo(
    'replica-ignore-apply-errors',
    'no',
    'Skip writes from the master that fail on this replica, letting its data diverge. no = stop replicating, and become ineligible for failover.',
    { implemented: true },
  ),
  integer(
    'repl-sync-max-backoff',
    60,
    0,
    86400,
    'Maximum retry delay in seconds after consecutive failed full synchronizations; the delay doubles with each failure. 0 = no backoff.',
    { implemented: true },
  ),
  size(
    'repl-lag-limit',
    '0',
    0,
    2 ** 30,
    'Writes wait while a replica lags by more than this many bytes. Keep it below client-output-buffer-limit for replicas. 0 = writes never wait.',
    { implemented: true },
  ),
  choice(
    'repl-dialect',
    ['auto', ...PEER_DIALECT_NAMES],
    'auto',
    'Data format sent to replicas other than Skein. auto = the format that the first such replica supports. After a change they need a full synchronization.',
    { implemented: true },
  ),
  size('feed-backlog-size', '0', 0, 2 ** 31, 'Bytes of changes that are kept for FEED READ. 0 = no change feed.', {
    implemented: true,
  }),
] as const;

export const REPLICATION_SETTINGS = [
  custom('replicaof', new MasterCodec(), 'no one', 'Host and port of the master to replicate.', {
    alias: 'slaveof',
    atStart: true,
    implemented: true,
  }),
  text('masterauth', '', 'Password for the master.', { alias: 'primaryauth', isSecret: true, implemented: true }),
  text('masteruser', '', 'User name for the master.', { alias: 'primaryuser', isSecret: true, implemented: true }),
  yesNo('replica-serve-stale-data', 'yes', 'Answer reads while the master is not reachable.', {
    alias: 'slave-serve-stale-data',
    implemented: true,
  }),
  yesNo('replica-read-only', 'yes', 'Refuse writes from clients on a replica.', {
    alias: 'slave-read-only',
    implemented: true,
  }),
  yesNo('replica-ignore-maxmemory', 'yes', 'Leave eviction to the master.', {
    alias: 'slave-ignore-maxmemory',
    implemented: true,
  }),
  yesNo('replica-lazy-flush', 'no', 'Free old data after a full synchronization, not before it.', {
    alias: 'slave-lazy-flush',
    implemented: true,
  }),
  yesNo('replica-announced', 'yes', 'Let Sentinel report this replica to clients.', { implemented: true }),
  yesNo(
    'replica-ignore-disk-write-errors',
    'no',
    'Keep replicating when the AOF cannot be written, until its buffer in memory is full. no = wait for the disk.',
    { implemented: true },
  ),
  integer('replica-priority', 100, 0, INT_MAX, 'Sentinel promotes the replica with the lowest number. 0 = never.', {
    alias: 'slave-priority',
    implemented: true,
  }),
  text('replica-announce-ip', '', 'Address that a replica reports to its master.', {
    alias: 'slave-announce-ip',
    implemented: true,
  }),
  integer('replica-announce-port', 0, 0, 65535, 'Port that a replica reports to its master. 0 = its real port.', {
    alias: 'slave-announce-port',
    implemented: true,
  }),
  integer(
    'min-replicas-to-write',
    0,
    0,
    INT_MAX,
    'Reject writes while fewer than this many replicas are healthy. 0 = never.',
    {
      alias: 'min-slaves-to-write',
      implemented: true,
    },
  ),
  integer('min-replicas-max-lag', 10, 0, INT_MAX, 'Longest lag of a healthy replica, in seconds.', {
    alias: 'min-slaves-max-lag',
    implemented: true,
  }),
  size(
    'repl-backlog-size',
    '1mb',
    1,
    LONG_MAX,
    'Size of the backlog for partial resynchronization (at least 16 KiB).',
    {
      clamp: [16384, Number.MAX_VALUE],
      implemented: true,
    },
  ),
  integer(
    'repl-backlog-ttl',
    3600,
    0,
    LONG_MAX,
    'Seconds without replicas after which the backlog is freed. 0 = never.',
    { implemented: true },
  ),
  integer('repl-timeout', 60, 1, INT_MAX, 'Seconds without data after which a replication link is closed.', {
    implemented: true,
  }),
  integer('repl-ping-replica-period', 10, 1, INT_MAX, 'Seconds between pings to replicas.', {
    alias: 'repl-ping-slave-period',
    implemented: true,
  }),
  yesNo('repl-disable-tcp-nodelay', 'no', 'Disable TCP_NODELAY for replicas: fewer packets, but more latency.', {
    missingExtra: 'delay of packets to replicas',
  }),
  yesNo('repl-diskless-sync', 'yes', 'Send snapshots to replicas without writing them to disk.', { implemented: true }),
  integer('repl-diskless-sync-delay', 5, 0, INT_MAX, 'Seconds to wait for more replicas before a diskless transfer.', {
    implemented: true,
  }),
  integer(
    'repl-diskless-sync-max-replicas',
    0,
    0,
    INT_MAX,
    'Start a diskless transfer without delay when this many replicas wait. 0 = always wait.',
    { implemented: true },
  ),
  choice(
    'repl-diskless-load',
    ['disabled', 'on-empty-db', 'swapdb', 'flushdb', 'flush-before-load'],
    'disabled',
    'Load snapshots from the master without writing them to disk: never (disabled), only if there is no data (on-empty-db), while keeping the old data (swapdb), or after flushing it (flushdb, which Valkey calls flush-before-load).',
    { notWhileLoading: true, implemented: true },
  ),
  yesNo('tls-replication', 'no', 'Use TLS for the connection to the master.', { implemented: true }),
  yesNo(
    'rdb-del-sync-files',
    'no',
    'A replica without persistence removes the snapshot of its master after loading it.',
    { implemented: true },
  ),
  integer('shutdown-timeout', 10, 0, INT_MAX, 'Seconds for which a shutdown waits for replicas.', {
    implemented: true,
  }),
  ...OWN_REPLICATION_SETTINGS,
] as const;

declare module '../../config/settings-table.ts' {
  interface FeatureSettings extends NamesOf<typeof REPLICATION_SETTINGS> {}
}
