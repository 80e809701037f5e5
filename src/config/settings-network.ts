/** Settings for the network: addresses, ports, connections, clients. */
import { custom, INT_MAX, integer, LONG_MAX, size, text, yesNo } from './setting.ts';
import { IntegerCodec } from './settings-codec.ts';
import { AddressesCodec, OutputLimitsCodec } from './settings-codec-lists.ts';

export const NETWORK_SETTINGS = [
  custom('bind', new AddressesCodec(), '* -::*', 'Addresses to listen on. A leading - makes an address optional.', {
    implemented: true,
    opensSockets: true,
    defaultWithoutFile: '127.0.0.1 -::1',
  }),
  text('bind-source-addr', '', 'Local address for outgoing connections (to a master, to other nodes, for MIGRATE).', {
    implemented: true,
  }),
  integer('port', 6379, 0, 65535, 'TCP port. 0 = none.', { implemented: true, opensSockets: true }),
  integer(
    'tcp-backlog',
    511,
    0,
    INT_MAX,
    'Size of the listen backlog (connections waiting to be accepted). The kernel applies its own limit (net.core.somaxconn).',
    { atStart: true, implemented: true },
  ),
  integer('tcp-keepalive', 300, 0, INT_MAX, 'Idle time in seconds before a TCP keepalive probe. 0 = never.', {
    implemented: true,
  }),
  integer('timeout', 0, 0, INT_MAX, 'Seconds after which an idle client is disconnected. 0 = never.', {
    implemented: true,
  }),
  text('unixsocket', '', 'Path of a Unix socket to listen on, in addition to TCP.', {
    atStart: true,
    implemented: true,
  }),
  custom(
    'unixsocketperm',
    new IntegerCodec({ min: 0n, max: 0o777n, unsigned: true, form: 'octal' }),
    '0',
    'Permissions of the Unix socket, in octal. 0 = the default of the umask.',
    { atStart: true, implemented: true },
  ),
  text('unixsocketgroup', '', 'Group that owns the Unix socket, by its number or its name in /etc/group.', {
    atStart: true,
    implemented: true,
  }),
  yesNo('protected-mode', 'yes', 'Reject connections from other hosts while no password is set.', {
    implemented: true,
  }),
  integer('maxclients', 10000, 1, 4294967295, 'Maximum number of client connections.', {
    unsigned: true,
    isOnlyChecked: true,
    implemented: true,
  }),
  custom(
    'client-output-buffer-limit',
    new OutputLimitsCodec(),
    'normal 0 0 0 slave 268435456 67108864 60 pubsub 33554432 8388608 60',
    'Limits for unsent replies, for each class of clients. A client is disconnected above the hard limit, or after soft-seconds above the soft limit. 0 = no soft limit, and a hard limit of 1 GiB or twice proto-max-bulk-len.',
    { implemented: true },
  ),
  size(
    'client-query-buffer-limit',
    '1gb',
    1048576,
    LONG_MAX,
    'Maximum size of the unprocessed input of a client. Clients that exceed it are disconnected.',
    { unsigned: true, implemented: true },
  ),
  size('proto-max-bulk-len', '512mb', 1048576, LONG_MAX, 'Maximum size of a command argument and of a string value.', {
    implemented: true,
  }),
  custom(
    'maxmemory-clients',
    new IntegerCodec({ min: -100n, max: LONG_MAX, form: 'memory or percent' }),
    '0',
    'Maximum memory for all client connections, in bytes or in percent of maxmemory. Above the limit, the clients that use the most memory are disconnected. 0 = no limit.',
    { implemented: true },
  ),
  integer('socket-mark-id', 0, 0, 4294967295, 'Mark (SO_MARK) of listening sockets, for packet filters.', {
    atStart: true,
    unsigned: true,
    missingFeature: 'marks on its sockets',
  }),
  integer('io-threads', 1, 1, 128, "I/O threads of Redis. Skein's workers do their own I/O: see workers.", {
    atStart: true,
  }),
  yesNo('io-threads-do-reads', 'no', 'Whether the I/O threads of Redis also read. See io-threads.', { atStart: true }),
] as const;
