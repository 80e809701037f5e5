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
  yesNo('cluster-enabled', 'no', 'Be a node of a Redis Cluster.', {
    atStart: true,
    listedBefore: 'cluster-announce-ip',
  }),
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
  integer(
    'cluster-slot-migration-log-max-len',
    1000,
    0,
    LONG_MAX,
    'Finished migrations that CLUSTER GETSLOTMIGRATIONS lists.',
  ),
  size('cluster-link-sendbuf-limit', '0', 0, ULONG_MAX, 'Limit for unsent data on a link of the bus. 0 = no limit.', {
    unsigned: true,
  }),
  text('cluster-announce-human-nodename', '', 'Name of the node in logs.', { check: checkNodeName }),
  choice(
    'cluster-preferred-endpoint-type',
    ['ip', 'hostname', 'unknown-endpoint'],
    'ip',
    'How CLUSTER SLOTS and SHARDS name the nodes.',
  ),
].map((setting) => ({ ...setting, implemented: true }));

declare module '../../config/settings-table.ts' {
  interface FeatureSettings extends NamesOf<typeof CLUSTER_SETTINGS>, NamesOf<typeof CLUSTER_PORTS_SETTINGS> {}
}
