/** The settings of a node of a Redis Cluster. The announced address is in ../nodes/nodes-settings.ts. */
import type { NamesOf } from '../../config/setting.ts';
import { choice, INT_MAX, integer, LONG_MAX, size, text, ULONG_MAX, yesNo } from '../../config/setting.ts';

function checkNodeName(value: string): string | null {
  return /^[A-Za-z0-9./_-]{0,127}$/.test(value) ? null : 'Announced human node name contained invalid character';
}

export const CLUSTER_PORTS_SETTINGS = [
  yesNo(
    'cluster-ports',
    'no',
    'Worker n also listens on port + 1 + n and tls-port + 1 + n. Cluster clients see the workers as nodes, and send each key to its own worker.',
    { atStart: true, needsAllWorkers: true, listedBefore: 'shard-appendfsync', implemented: true },
  ),
] as const;

export const CLUSTER_SETTINGS = [
  yesNo('cluster-enabled', 'no', 'Run as a node of a Redis Cluster.', {
    atStart: true,
    listedBefore: 'cluster-announce-ip',
  }),
  text('cluster-config-file', 'nodes.conf', 'File in dir where the node stores the cluster state.', {
    atStart: true,
    mayBeEmpty: true,
  }),
  integer(
    'cluster-node-timeout',
    15000,
    0,
    LONG_MAX,
    'Milliseconds without a response after which a node is considered failing.',
  ),
  integer(
    'cluster-ping-interval',
    0,
    0,
    LONG_MAX,
    'Milliseconds between pings on the bus. 0 = half of cluster-node-timeout, which is also the maximum.',
    { isHidden: true },
  ),
  integer('cluster-port', 0, 0, 65535, 'Port of the cluster bus. 0 = port + 10000.', { atStart: true }),
  integer(
    'cluster-replica-validity-factor',
    10,
    0,
    INT_MAX,
    'Limits how long a replica may have been disconnected from its master and still fail over, in multiples of cluster-node-timeout. 0 = no limit.',
    { alias: 'cluster-slave-validity-factor' },
  ),
  integer(
    'cluster-migration-barrier',
    1,
    0,
    INT_MAX,
    'Minimum number of replicas that a master must keep for another of its replicas to migrate to an orphaned master.',
  ),
  yesNo('cluster-allow-replica-migration', 'yes', 'Let replicas migrate to masters without replicas.'),
  yesNo('cluster-require-full-coverage', 'yes', 'Reject commands while any slot has no working master.'),
  yesNo('cluster-replica-no-failover', 'no', 'Disable automatic failover by this replica.', {
    alias: 'cluster-slave-no-failover',
  }),
  yesNo('cluster-allow-reads-when-down', 'no', 'Answer reads while the cluster is down.'),
  yesNo('cluster-allow-pubsubshard-when-down', 'yes', 'Allow sharded pub/sub while the cluster is down.'),
  integer(
    'cluster-slot-migration-log-max-len',
    1000,
    0,
    LONG_MAX,
    'Number of finished migrations that CLUSTER GETSLOTMIGRATIONS lists.',
  ),
  size(
    'cluster-link-sendbuf-limit',
    '0',
    0,
    ULONG_MAX,
    'Maximum send buffer size of a cluster bus link. 0 = no limit.',
    {
      unsigned: true,
    },
  ),
  text('cluster-announce-human-nodename', '', 'Name of the node in logs.', { check: checkNodeName }),
  choice(
    'cluster-preferred-endpoint-type',
    ['ip', 'hostname', 'unknown-endpoint'],
    'ip',
    'Type of node address used in redirections, CLUSTER SLOTS and CLUSTER SHARDS.',
  ),
].map((setting) => ({ ...setting, implemented: true }));

declare module '../../config/settings-table.ts' {
  interface FeatureSettings extends NamesOf<typeof CLUSTER_SETTINGS>, NamesOf<typeof CLUSTER_PORTS_SETTINGS> {}
}
