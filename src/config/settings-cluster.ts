/** Settings of a node of a Redis Cluster. `cluster-ports` and Raft use the announced addresses, too. */
import { choice, INT_MAX, integer, LONG_MAX, size, text, ULONG_MAX, yesNo } from './setting.ts';

function checkHostname(value: string): string | null {
  if (value.length >= 256) return 'Hostnames must be less than 256 characters';
  return /^[A-Za-z0-9.-]*$/.test(value) ? null : 'Hostnames may only contain alphanumeric characters, hyphens or dots';
}

function checkNodeName(value: string): string | null {
  return /^[A-Za-z0-9./_-]{0,127}$/.test(value) ? null : 'Announced human node name contained invalid character';
}

/** The acceptor publishes the addresses of the nodes when it has checked its sockets. */
const ANNOUNCED = { opensSockets: true };

export const CLUSTER_SETTINGS = [
  yesNo('cluster-enabled', 'no', 'Be a node of a Redis Cluster.', { atStart: true }),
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
  text(
    'cluster-announce-ip',
    '',
    'Address that clients and other nodes get for this server. Not set = the one to which they have connected.',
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
    'The port by which clients reach `port`. With cluster-ports, CLUSTER names the ports after it. 0 = the real port.',
    ANNOUNCED,
  ),
  integer('cluster-announce-tls-port', 0, 0, 65535, 'As cluster-announce-port, for tls-port.', ANNOUNCED),
  integer(
    'cluster-announce-bus-port',
    0,
    0,
    65535,
    'The port by which other nodes reach cluster-port or raft-port. 0 = the real port.',
    ANNOUNCED,
  ),
  choice(
    'cluster-preferred-endpoint-type',
    ['ip', 'hostname', 'unknown-endpoint'],
    'ip',
    'How CLUSTER SLOTS and SHARDS name the nodes.',
  ),
].map((setting) => ({ ...setting, implemented: true }));
