/** Settings for replication and cluster. */
import { choice, custom, INT_MAX, integer, LONG_MAX, size, text, ULONG_MAX, yesNo } from './setting.ts';
import { MasterCodec } from './settings-codec-lists.ts';

function checkHostname(value: string): string | null {
  if (value.length >= 256) return 'Hostnames must be less than 256 characters';
  return /^[A-Za-z0-9.-]*$/.test(value) ? null : 'Hostnames may only contain alphanumeric characters, hyphens or dots';
}

function checkNodeName(value: string): string | null {
  return /^[A-Za-z0-9./_-]{0,127}$/.test(value) ? null : 'Announced human node name contained invalid character';
}

/** The acceptor publishes the addresses of the nodes when it has looked at its sockets. */
const ANNOUNCED = { implemented: true, opensSockets: true };

export const REPLICATION_SETTINGS = [
  custom('replicaof', new MasterCodec(), 'no one', 'Host and port of the master to replicate.', {
    alias: 'slaveof',
    atStart: true,
    implemented: true,
  }),
  text('masterauth', '', 'Password for the master.', { isSecret: true, implemented: true }),
  text('masteruser', '', 'User name for the master.', { isSecret: true, implemented: true }),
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
    'Keep replicating when the disk cannot be written, while the journal has room in memory. no = wait for the disk.',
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
  integer('min-replicas-to-write', 0, 0, INT_MAX, 'Refuse writes with fewer healthy replicas. 0 = never.', {
    alias: 'min-slaves-to-write',
    implemented: true,
  }),
  integer('min-replicas-max-lag', 10, 0, INT_MAX, 'Longest lag of a healthy replica, in seconds.', {
    alias: 'min-slaves-max-lag',
    implemented: true,
  }),
  size('repl-backlog-size', '1mb', 1, LONG_MAX, 'Size of the buffer for replicas that reconnect (at least 16 KiB).', {
    clamp: [16384, Number.MAX_VALUE],
    implemented: true,
  }),
  integer(
    'repl-backlog-ttl',
    3600,
    0,
    LONG_MAX,
    'Seconds without replicas after which the buffer is freed. 0 = never.',
    { implemented: true },
  ),
  integer('repl-timeout', 60, 1, INT_MAX, 'Seconds of silence after which a replication link is closed.', {
    implemented: true,
  }),
  integer('repl-ping-replica-period', 10, 1, INT_MAX, 'Seconds between pings to replicas.', {
    alias: 'repl-ping-slave-period',
    implemented: true,
  }),
  yesNo('repl-disable-tcp-nodelay', 'no', 'Send fewer packets to replicas, but later.'),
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
    ['disabled', 'on-empty-db', 'swapdb'],
    'disabled',
    'Load snapshots from the master without writing them to disk.',
    { notWhileLoading: true, implemented: true },
  ),
  choice(
    'propagation-error-behavior',
    ['ignore', 'panic', 'panic-on-replicas'],
    'ignore',
    'If a command of the master or of an append-only file from Redis fails: ignore = log it, panic = end the server.',
    { implemented: true },
  ),
  yesNo('cluster-enabled', 'no', 'Be a node of a Redis Cluster.', { atStart: true, missingFeature: 'cluster mode' }),
  text('cluster-config-file', 'nodes.conf', 'File in dir where the cluster keeps its state.', {
    atStart: true,
    mayBeEmpty: true,
  }),
  integer('cluster-node-timeout', 15000, 0, LONG_MAX, 'Milliseconds of silence after which a node counts as failed.'),
  integer('cluster-port', 0, 0, 65535, 'Port of the cluster bus. 0 = port + 10000.', { atStart: true }),
  integer(
    'cluster-replica-validity-factor',
    10,
    0,
    INT_MAX,
    'How old the data of a replica may be when it is promoted. 0 = any age.',
    { alias: 'cluster-slave-validity-factor' },
  ),
  integer(
    'cluster-migration-barrier',
    1,
    0,
    INT_MAX,
    'Replicas that a master keeps when one migrates to another master.',
  ),
  yesNo('cluster-allow-replica-migration', 'yes', 'Let replicas migrate to masters without replicas.'),
  yesNo('cluster-require-full-coverage', 'yes', 'Refuse commands while a slot has no master.'),
  yesNo('cluster-replica-no-failover', 'no', 'Replicas never promote themselves.', {
    alias: 'cluster-slave-no-failover',
  }),
  yesNo('cluster-allow-reads-when-down', 'no', 'Answer reads while the cluster is down.'),
  yesNo('cluster-allow-pubsubshard-when-down', 'yes', 'Allow sharded pub/sub while the cluster is down.'),
  size('cluster-link-sendbuf-limit', '0', 0, ULONG_MAX, 'Limit for unsent data on a link of the bus. 0 = no limit.', {
    unsigned: true,
  }),
  text(
    'cluster-announce-ip',
    '',
    'Address that CLUSTER names for the nodes. Not set = the one to which the client has connected.',
    ANNOUNCED,
  ),
  text('cluster-announce-hostname', '', 'Host name that CLUSTER names for the nodes.', {
    ...ANNOUNCED,
    check: checkHostname,
  }),
  text('cluster-announce-human-nodename', '', 'Name of the node in logs.', { check: checkNodeName }),
  integer(
    'cluster-announce-port',
    0,
    0,
    65535,
    'The port by which clients reach `port`. CLUSTER names the ports after it. 0 = the real port.',
    ANNOUNCED,
  ),
  integer('cluster-announce-tls-port', 0, 0, 65535, 'As cluster-announce-port, for tls-port.', ANNOUNCED),
  integer(
    'cluster-announce-bus-port',
    0,
    0,
    65535,
    'The port by which other members reach raft-port. 0 = the real port.',
    ANNOUNCED,
  ),
  choice(
    'cluster-preferred-endpoint-type',
    ['ip', 'hostname', 'unknown-endpoint'],
    'ip',
    'How CLUSTER SLOTS and SHARDS name the nodes.',
    { implemented: true },
  ),
] as const;
