/**
 * The settings of skein.conf, as options of createServer. Generated from the settings table (settings-types.ts): do not edit.
 *
 * Sizes take a unit: '64mb'. A setting that a file can have several times takes an array.
 */
export interface ServerSettings {
  /** Parts into which the keys are divided. Fixed when the data set is created. 0 = one per CPU. Default: 1. */
  shards?: number;
  /** The version that INFO, HELLO and scripts report, for clients that choose their features by it. It changes nothing else. Default: 7.4.0. */
  'redis-version'?: string;
  /** Estimate the time and traffic of each hash slot for CLUSTER SLOT-STATS, which then also works without cluster-ports. Default: no. */
  'cluster-slot-stats-enabled'?: boolean | 'yes' | 'no';
  /** Where a command runs if another worker owns its key. auto = on the client's worker if possible, ring = always on the owner. Default: auto. */
  'cross-shard'?: 'auto' | 'ring';
  /** Which worker serves a connection. slot = only as many workers serve as the load needs, and open connections move to idle workers and to the owner of their keys. even = a new connection goes to the worker with the fewest, and stays there. Default: slot. */
  'connection-routing'?: 'slot' | 'even';
  /** Shards with their own appendfsync policy. Default: none. */
  'shard-appendfsync'?: string | readonly string[];
  /** For which server DUMP and redis-cli --rdb write. What it lacks is left out, also by MIGRATE to it. skein = leave nothing out. Default: skein. */
  'dump-dialect'?: 'skein' | 'redis-7' | 'redis-7.4' | 'redis-8' | 'valkey-9';
  /** Durability of some keys: a pattern (as in KEYS) or db:<number>, then none (not in the append-only file), everysec or always. The first match decides. Can be given several times. Default: none. */
  'durability-rule'?: string | readonly string[];
  /** Memory limit for some keys: a pattern (as in KEYS) or db:<number>, the limit (0 = none), and a policy as in maxmemory-policy, which is the default. A key belongs to the first rule that matches. Keys of a rule with noeviction are not evicted for maxmemory either. Can be given several times. Default: none. */
  'memory-rule'?: string | readonly string[];
  /** Keeps the earlier values of some keys, for CLIENT SNAPSHOT AT: a pattern (as in KEYS) or db:<number>, then how long, such as 90s, 10m, 1h or 7d. The longest match decides. Can be given several times. Default: none. */
  'history-rule'?: string | readonly string[];
  /** The database that keeps the sessions of CLIENT ONCE; the last one if there are fewer. It must be the same on all nodes. Default: 15. */
  'session-db'?: number;
  /** Seconds for which a session of CLIENT ONCE is kept after its last new request. Default: 3600. */
  'session-timeout'?: number;
  /** What to do if Redis files next to Skein's data have changed since Skein loaded them: refuse to start, or load them again and set Skein's data aside. Default: refuse. */
  'changed-redis-files'?: 'refuse' | 'load';
  /** File whose only line is the value of requirepass. It is read at the start. Default: none. */
  'requirepass-file'?: string;
  /** Leave out keys of types that Skein does not have (modules, arrays, and vector sets in the format of Redis) when it loads files of Redis or follows a master, and list them in the log. Otherwise the first one stops the start or the replica. Default: no. */
  'skip-unknown-types'?: boolean | 'yes' | 'no';
  /** Memory for old versions of data that changes while a snapshot is written. While it is full, writes wait. CLIENT SNAPSHOT may use as much again; beyond it the oldest snapshot ends. 0 = 30% of the data, at least 64mb or, if that is less, 30% of maxmemory, and never under 16mb. Default: 0. */
  'snapshot-memory'?: number | string;
  /** Addresses to listen on. A leading - makes an address optional. Default: 127.0.0.1. */
  bind?: string | readonly string[];
  /** Local address for outgoing connections (to a master, to other nodes, for MIGRATE). Default: none. */
  'bind-source-addr'?: string;
  /** TCP port. 0 = a free one, false = none. Default: 0. */
  port?: number | false;
  /** Length of the queue of new connections. The kernel has its own limit (net.core.somaxconn). Default: 511. */
  'tcp-backlog'?: number;
  /** Seconds of silence before a TCP keepalive probe. 0 = never. Default: 300. */
  'tcp-keepalive'?: number;
  /** Seconds after which an idle client is disconnected. 0 = never. Default: 0. */
  timeout?: number;
  /** Path of a Unix socket to listen on too. Default: none. */
  unixsocket?: string;
  /** Permissions of the Unix socket, in octal. 0 = the default of the umask. Default: 0. */
  unixsocketperm?: number | string;
  /** Group that owns the Unix socket, by its number or its name in /etc/group. Default: none. */
  unixsocketgroup?: string;
  /** Refuse clients from other hosts while there is no password. Default: yes. */
  'protected-mode'?: boolean | 'yes' | 'no';
  /** Maximum number of client connections. Default: 10000. */
  maxclients?: number;
  /** Limits for unsent replies, for each class of clients. A client is disconnected above the hard limit, or after soft-seconds above the soft limit. 0 = no soft limit, and a hard limit of 1 GiB or twice proto-max-bulk-len. Default: normal 0 0 0 slave 268435456 67108864 60 pubsub 33554432 8388608 60. */
  'client-output-buffer-limit'?: string | readonly string[];
  /** Maximum size of unprocessed input. Clients with more are disconnected. Default: 1073741824. */
  'client-query-buffer-limit'?: number | string;
  /** Maximum size of a command argument and of a string value. Default: 536870912. */
  'proto-max-bulk-len'?: number | string;
  /** Maximum memory for all client connections, in bytes or in percent of maxmemory. Beyond it, the largest are disconnected. 0 = no limit. Default: 0. */
  'maxmemory-clients'?: number | string;
  /** TCP port for TLS, beside `port` or instead of it. 0 = none. Default: 0. */
  'tls-port'?: number;
  /** Certificate of the server (PEM), followed by those between it and its authority. Default: none. */
  'tls-cert-file'?: string;
  /** Private key of the server (PEM). Default: none. */
  'tls-key-file'?: string;
  /** Passphrase of tls-key-file. Default: none. */
  'tls-key-file-pass'?: string;
  /** Certificate for outgoing connections. Without it, they use tls-cert-file. Default: none. */
  'tls-client-cert-file'?: string;
  /** Private key for outgoing connections. Default: none. */
  'tls-client-key-file'?: string;
  /** Passphrase of tls-client-key-file. Default: none. */
  'tls-client-key-file-pass'?: string;
  /** Diffie-Hellman parameters (PEM). Without it, the TLS library chooses them. Default: none. */
  'tls-dh-params-file'?: string;
  /** File with the certificates of the authorities that clients may have. Default: none. */
  'tls-ca-cert-file'?: string;
  /** Directory with the certificates of such authorities, under the names that `openssl rehash` gives them. Default: none. */
  'tls-ca-cert-dir'?: string;
  /** Whether TLS clients need a certificate. optional = one is checked if the client has it. Default: yes. */
  'tls-auth-clients'?: boolean | 'no' | 'yes' | 'optional';
  /** Log a client in as the user that its certificate names: by its common name, or by a URI among its alternative names. Without such a user it is the default user's. Default: off. */
  'tls-auth-clients-user'?: 'CN' | 'URI' | 'off';
  /** Seconds between checks whether the files of certificates and keys have changed. New connections then use the new ones. 0 = never. Default: 0. */
  'tls-auto-reload-interval'?: number;
  /** Use TLS for all links to other nodes, and for MIGRATE. Default: no. */
  'tls-cluster'?: boolean | 'yes' | 'no';
  /** Allowed versions, of TLSv1, TLSv1.1, TLSv1.2 and TLSv1.3. Empty = the last two. Default: none. */
  'tls-protocols'?: string;
  /** Ciphers for TLS 1.2 and older, in OpenSSL notation. Default: none. */
  'tls-ciphers'?: string;
  /** Cipher suites for TLS 1.3. Default: none. */
  'tls-ciphersuites'?: string;
  /** Prefer the server's order of ciphers to the client's. Default: no. */
  'tls-prefer-server-ciphers'?: boolean | 'yes' | 'no';
  /** Let clients resume TLS sessions, which saves most of the work of a handshake. Default: yes. */
  'tls-session-caching'?: boolean | 'yes' | 'no';
  /** Seconds for which a client can resume a TLS session. Default: 300. */
  'tls-session-cache-timeout'?: number;
  /** Number of databases. Default: 16. */
  databases?: number;
  /** File for the process id, removed at shutdown. Not set = none, or /var/run/redis.pid with daemonize. Default: none. */
  pidfile?: string;
  /** Where this server runs. INFO, HELLO, and CLUSTER SLOTS and SHARDS show it, so that clients can read from a replica nearby. Default: none. */
  'availability-zone'?: string;
  /** Log a report when the server crashes. Default: yes. */
  'crash-log-enabled'?: boolean | 'yes' | 'no';
  /** Background tasks, such as expiry, run this often per second (1..500). Default: 10. */
  hz?: number;
  /** Password of the default user. Default: none. */
  requirepass?: string;
  /** Renames a command for clients and scripts. "" disables it. Files keep the original names. Default: none. */
  'rename-command'?: string | readonly string[];
  /** An ACL user and its rules. For a password of the default user, requirepass is enough. Default: none. */
  user?: string | readonly string[];
  /** File with ACL users, in place of lines with `user`. Default: none. */
  aclfile?: string;
  /** Channels that new users may use. Default: resetchannels. */
  'acl-pubsub-default'?: 'allchannels' | 'resetchannels';
  /** Maximum number of entries in ACL LOG: at most 16383. Default: 128. */
  'acllog-max-len'?: number;
  /** Whether CONFIG SET may change dir and dbfilename. local = only for clients on this machine. Default: no. */
  'enable-protected-configs'?: boolean | 'no' | 'yes' | 'local';
  /** Whether DEBUG is allowed. local = only for clients on this machine. Default: no. */
  'enable-debug-command'?: boolean | 'no' | 'yes' | 'local';
  /** Whether MODULE LOAD and UNLOAD are allowed. Skein cannot load native modules. Default: no. */
  'enable-module-command'?: boolean | 'no' | 'yes' | 'local';
  /** Microseconds after which a command goes to SLOWLOG. -1 = never. Default: 10000. */
  'slowlog-log-slower-than'?: number;
  /** Maximum number of entries in SLOWLOG. Default: 128. */
  'slowlog-max-len'?: number;
  /** Arguments that an entry of SLOWLOG or COMMANDLOG shows. Default: 32. */
  'slowlog-entry-max-argc'?: number;
  /** Bytes that such an entry shows of each argument. A whole entry has at most 6 KiB. Default: 128. */
  'slowlog-entry-max-string-len'?: number;
  /** Bytes from which on a request goes to COMMANDLOG. -1 = never. Default: 1048576. */
  'commandlog-request-larger-than'?: number;
  /** Maximum number of large requests in COMMANDLOG. Default: 128. */
  'commandlog-large-request-max-len'?: number;
  /** Bytes from which on a reply goes to COMMANDLOG. -1 = never. Default: 1048576. */
  'commandlog-reply-larger-than'?: number;
  /** Maximum number of large replies in COMMANDLOG. Default: 128. */
  'commandlog-large-reply-max-len'?: number;
  /** Milliseconds after which LATENCY records an event. 0 = never. Default: 0. */
  'latency-monitor-threshold'?: number;
  /** Keep a latency histogram for each command. Default: yes. */
  'latency-tracking'?: boolean | 'yes' | 'no';
  /** Percentiles in INFO latencystats. Default: 50 99 99.9. */
  'latency-tracking-info-percentiles'?: string | readonly string[];
  /** Classes of keyspace events to publish, as in Redis. Empty = none. Default: none. */
  'notify-keyspace-events'?: string;
  /** Milliseconds for which a script may run before other clients get BUSY errors. 0 = never. Default: 5000. */
  'busy-reply-threshold'?: number;
  /** Log messages of this level and above. Default: notice. */
  loglevel?: 'debug' | 'verbose' | 'notice' | 'warning' | 'nothing';
  /** Log file. See also `log`. Default: none. */
  logfile?: string;
  /** Form of the lines of the log. legacy = as in Redis; logfmt and json have the fields pid, role, timestamp, level and message. Default: legacy. */
  'log-format'?: 'legacy' | 'logfmt' | 'json';
  /** Form of the times in the log. milliseconds = since 1970. Default: legacy. */
  'log-timestamp-format'?: 'legacy' | 'iso8601' | 'milliseconds';
  /** Keep keys, arguments of commands, and the names of clients and their users out of the log. Default: no. */
  'hide-user-data-from-log'?: boolean | 'yes' | 'no';
  /** Memory limit for data. 0 = no limit. See maxmemory-policy. Default: 0. */
  maxmemory?: number | string;
  /** Which keys are evicted at maxmemory: least recently used (lru) or modified (lrm), least often used (lfu), random, or with the earliest expiry (ttl); all keys, or volatile ones, which have an expiry. noeviction = refuse writes that need memory. Default: noeviction. */
  'maxmemory-policy'?:
    | 'volatile-lru'
    | 'volatile-lrm'
    | 'volatile-lfu'
    | 'volatile-random'
    | 'volatile-ttl'
    | 'allkeys-lru'
    | 'allkeys-lrm'
    | 'allkeys-lfu'
    | 'allkeys-random'
    | 'noeviction';
  /** Keys to compare before one is evicted. More = more exact, but slower. Default: 5. */
  'maxmemory-samples'?: number;
  /** How long a command may be delayed by eviction. 0 = as little as possible, 100 = until there is enough memory. Default: 10. */
  'maxmemory-eviction-tenacity'?: number;
  /** How slowly the LFU access counter grows. Higher = slower. Default: 10. */
  'lfu-log-factor'?: number;
  /** Minutes after which the LFU access counter is reduced by 1. 0 = never. Default: 1. */
  'lfu-decay-time'?: number;
  /** Move values out of sparsely used pages, so that these become free. Default: yes. */
  activedefrag?: boolean | 'yes' | 'no';
  /** Fragmentation, in bytes, at which activedefrag starts. Default: 16777216. */
  'active-defrag-ignore-bytes'?: number | string;
  /** Fragmentation, in percent, at which activedefrag starts. Default: 10. */
  'active-defrag-threshold-lower'?: number;
  /** Fragmentation, in percent, at which activedefrag works most. Default: 40. */
  'active-defrag-threshold-upper'?: number;
  /** Share of a worker's time for activedefrag at the lower threshold, in percent. Default: 1. */
  'active-defrag-cycle-min'?: number;
  /** Share of a worker's time for activedefrag at the upper threshold, in percent. It never gets more than about 50. Default: 25. */
  'active-defrag-cycle-max'?: number;
  /** Keys or elements that activedefrag visits while it keeps a shard locked. It never takes more than about 128. Default: 1000. */
  'active-defrag-max-scan-fields'?: number;
  /** Maximum number of fields in a hash with the listpack encoding. Default: 512. */
  'hash-max-listpack-entries'?: number;
  /** Maximum size of a field or value in such a hash, in bytes. Default: 64. */
  'hash-max-listpack-value'?: number | string;
  /** Size of a list node. Positive = elements; -1, -2, -3, -4, -5 = 4, 8, 16, 32, 64 KiB. Default: -2. */
  'list-max-listpack-size'?: number;
  /** Maximum number of members in a set with the intset encoding. Default: 512. */
  'set-max-intset-entries'?: number;
  /** Maximum number of members in a set with the listpack encoding. Default: 128. */
  'set-max-listpack-entries'?: number;
  /** Maximum size of a member in such a set, in bytes. Default: 64. */
  'set-max-listpack-value'?: number | string;
  /** Maximum number of members in a sorted set with the listpack encoding. Default: 128. */
  'zset-max-listpack-entries'?: number;
  /** Maximum size of a member in such a sorted set, in bytes. Default: 64. */
  'zset-max-listpack-value'?: number | string;
  /** Maximum size of a HyperLogLog with the sparse encoding, in bytes. Default: 3000. */
  'hll-sparse-max-bytes'?: number | string;
  /** Maximum size of a stream node, in bytes. 0 = no limit. Default: 4096. */
  'stream-node-max-bytes'?: number | string;
  /** Maximum number of entries in a stream node. 0 = no limit. Default: 100. */
  'stream-node-max-entries'?: number;
  /** Seconds for which XADD remembers an id of an idempotent producer. XCFGSET sets it for one stream. Default: 100. */
  'stream-idmp-duration'?: number;
  /** Maximum number of remembered ids of each idempotent producer. XCFGSET sets it for one stream. Default: 100. */
  'stream-idmp-maxsize'?: number;
  /** Maximum number of keys to track for client-side caching. 0 = no limit. Default: 1000000. */
  'tracking-table-max-keys'?: number;
  /** Directory for data files. Created if it does not exist. It turns `appendonly` on, unless `appendonly` or `replicaof` is given. Default: none. */
  dir?: string;
  /** When to take a snapshot: after this many seconds, if there were at least this many changes. "" = never. Default: none. */
  save?: string | readonly string[];
  /** Name of the snapshot file in dir. Default: dump.rdb. */
  dbfilename?: string;
  /** Compress strings in snapshots. Default: yes. */
  rdbcompression?: boolean | 'yes' | 'no';
  /** Write a checksum to snapshots, and check it when snapshots or Redis files are loaded. Default: yes. */
  rdbchecksum?: boolean | 'yes' | 'no';
  /** Refuse writes after a failed snapshot. Default: yes. */
  'stop-writes-on-bgsave-error'?: boolean | 'yes' | 'no';
  /** Keep an append-only file (journal) of all writes. Needs `dir`, which alone turns it on. Default: no. */
  appendonly?: boolean | 'yes' | 'no';
  /** Prefix for the names of append-only files. Default: appendonly.aof. */
  appendfilename?: string;
  /** Directory for append-only files, inside dir. Default: appendonlydir. */
  appenddirname?: string;
  /** When to fsync the append-only file. everysec = once a second, always = before the reply to a write, no = when the kernel decides. Default: everysec. */
  appendfsync?: 'everysec' | 'always' | 'no';
  /** Growth since the last rewrite, in percent, after which the append-only file is rewritten. 0 = never. Default: 100. */
  'auto-aof-rewrite-percentage'?: number;
  /** Smallest append-only file that is rewritten automatically. Default: 67108864. */
  'auto-aof-rewrite-min-size'?: number | string;
  /** If an append-only file ends in the middle of a record, load it without that record. no = refuse to start. Default: yes. */
  'aof-load-truncated'?: boolean | 'yes' | 'no';
  /** If a command of the master or of an append-only file from Redis fails: panic = end the server. ignore = log it; see replica-ignore-apply-errors. Default: ignore. */
  'propagation-error-behavior'?: 'ignore' | 'panic' | 'panic-on-replicas';
  /** The master: 'host port', or a URL such as rediss://user:password@host:6379. See also `replica`. Default: none. */
  replicaof?: string | readonly string[];
  /** Password for the master. Default: none. */
  masterauth?: string;
  /** User name for the master. Default: none. */
  masteruser?: string;
  /** Answer reads while the master is not reachable. Default: yes. */
  'replica-serve-stale-data'?: boolean | 'yes' | 'no';
  /** Refuse writes from clients on a replica. Default: yes. */
  'replica-read-only'?: boolean | 'yes' | 'no';
  /** Leave eviction to the master. Default: yes. */
  'replica-ignore-maxmemory'?: boolean | 'yes' | 'no';
  /** Free old data after a full synchronization, not before it. Default: no. */
  'replica-lazy-flush'?: boolean | 'yes' | 'no';
  /** Let Sentinel report this replica to clients. Default: yes. */
  'replica-announced'?: boolean | 'yes' | 'no';
  /** Keep replicating when the disk cannot be written, while the journal has room in memory. no = wait for the disk. Default: no. */
  'replica-ignore-disk-write-errors'?: boolean | 'yes' | 'no';
  /** Sentinel promotes the replica with the lowest number. 0 = never. Default: 100. */
  'replica-priority'?: number;
  /** Address that a replica reports to its master. Default: none. */
  'replica-announce-ip'?: string;
  /** Port that a replica reports to its master. 0 = its real port. Default: 0. */
  'replica-announce-port'?: number;
  /** Refuse writes with fewer healthy replicas. 0 = never. Default: 0. */
  'min-replicas-to-write'?: number;
  /** Longest lag of a healthy replica, in seconds. Default: 10. */
  'min-replicas-max-lag'?: number;
  /** Size of the buffer for replicas that reconnect (at least 16 KiB). Default: 1048576. */
  'repl-backlog-size'?: number | string;
  /** Seconds without replicas after which the buffer is freed. 0 = never. Default: 3600. */
  'repl-backlog-ttl'?: number;
  /** Seconds of silence after which a replication link is closed. Default: 60. */
  'repl-timeout'?: number;
  /** Seconds between pings to replicas. Default: 10. */
  'repl-ping-replica-period'?: number;
  /** Send snapshots to replicas without writing them to disk. Default: yes. */
  'repl-diskless-sync'?: boolean | 'yes' | 'no';
  /** Seconds to wait for more replicas before a diskless transfer. Default: 5. */
  'repl-diskless-sync-delay'?: number;
  /** Start a diskless transfer without delay when this many replicas wait. 0 = always wait. Default: 0. */
  'repl-diskless-sync-max-replicas'?: number;
  /** Load snapshots from the master without writing them to disk: never, if there is no data, beside the old data (swapdb), or in its place (flushdb, which Valkey calls flush-before-load). Default: disabled. */
  'repl-diskless-load'?: 'disabled' | 'on-empty-db' | 'swapdb' | 'flushdb' | 'flush-before-load';
  /** Use TLS for the connection to the master. Default: no. */
  'tls-replication'?: boolean | 'yes' | 'no';
  /** A replica without persistence removes the snapshot of its master after loading it. Default: no. */
  'rdb-del-sync-files'?: boolean | 'yes' | 'no';
  /** Seconds for which a shutdown waits for replicas. Default: 10. */
  'shutdown-timeout'?: number;
  /** File whose only line is the value of masterauth. It is read at the start. Default: none. */
  'masterauth-file'?: string;
  /** Skip writes of the master that fail here, although the replica's data then differs. no = stop, and refuse to be elected. Default: no. */
  'replica-ignore-apply-errors'?: boolean | 'yes' | 'no';
  /** Longest wait in seconds after full synchronizations that failed in a row; it doubles with each. 0 = no backoff. Default: 60. */
  'repl-sync-max-backoff'?: number;
  /** Writes wait while a replica is more than this behind. Keep it below client-output-buffer-limit for replicas. 0 = writes never wait. Default: 0. */
  'repl-lag-limit'?: number | string;
  /** What replicas other than Skein get. auto = what the first of them knows. After a change they need a full synchronization. Default: auto. */
  'repl-dialect'?: 'auto' | 'redis-7' | 'redis-7.4' | 'redis-8' | 'valkey-9';
  /** Bytes of changes that are kept for FEED READ. 0 = no change feed. Default: 0. */
  'feed-backlog-size'?: number | string;
  /** Address that clients and other nodes get for this server. Not set = the one to which they have connected. Default: none. */
  'cluster-announce-ip'?: string;
  /** Host name that CLUSTER names for the nodes. Default: none. */
  'cluster-announce-hostname'?: string;
  /** The port by which clients reach `port`. With cluster-ports, CLUSTER names the ports after it. 0 = the real port. Default: 0. */
  'cluster-announce-port'?: number;
  /** As cluster-announce-port, for tls-port. Default: 0. */
  'cluster-announce-tls-port'?: number;
  /** How CLUSTER SLOTS and SHARDS name the nodes. Default: ip. */
  'cluster-preferred-endpoint-type'?: 'ip' | 'hostname' | 'unknown-endpoint';
  /** Worker n also listens on port + 1 + n and tls-port + 1 + n. Cluster clients see the workers as nodes, and send each key to its own worker. Default: no. */
  'cluster-ports'?: boolean | 'yes' | 'no';
  /** TCP port for HTTP: metrics, REST commands and the dashboard. 0 = none. Default: 0. */
  'http-port'?: number;
  /** Addresses of the HTTP port, as in bind. Default: 127.0.0.1 -::1. */
  'http-bind'?: string | readonly string[];
  /** Serve HTTPS in place of HTTP on http-port, with tls-cert-file and tls-key-file. Default: no. */
  'http-tls'?: boolean | 'yes' | 'no';
  /** Works like tls-auth-clients, for http-tls. Most browsers and probes have no certificate. Default: no. */
  'http-tls-auth-clients'?: boolean | 'no' | 'yes' | 'optional';
  /** Show /metrics to everybody. no = to users who may run INFO. Default: no. */
  'http-open-metrics'?: boolean | 'yes' | 'no';
  /** Maximum size of the body of an HTTP request. Default: 16777216. */
  'http-max-body'?: number | string;
}
