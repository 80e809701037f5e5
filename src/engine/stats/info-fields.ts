/** The lines of a section of INFO, and the descriptions of the fields that Redis lacks. */
import { humanBytes } from './human-bytes.ts';

/** Collects `name:value` lines in `text`. */
export class InfoFields {
  text = '';

  add(name: string, value: string | number): void {
    this.text += `${name}:${value}\r\n`;
  }

  /** Adds fields with the value 0, for things that never happen in this version. */
  zeros(...names: string[]): void {
    for (const name of names) this.add(name, 0);
  }

  bytes(name: string, bytes: number): void {
    this.add(name, bytes);
    this.add(`${name}_human`, humanBytes(bytes));
  }
}

/** Maps a field's name to its description in Markdown. A part such as `<n>` stands for any word. */
export type FieldDescriptions = Readonly<Record<string, string>>;

/** Describes the fields that Redis lacks, by section. The site shows them in docs/reference/info.md. */
export const CORE_DESCRIPTIONS: Readonly<Record<string, FieldDescriptions>> = {
  server: {
    skein_version: 'The version of Skein. `redis_version` is the version that it reports to clients.',
    node_version: 'The version of Node.js.',
    io_backend: 'Whether the workers use io_uring or Node.js sockets.',
    tls_backend: '`openssl` if TLS connections use io_uring, otherwise `node`.',
    node_fallbacks: 'The slower code paths that this runtime needs, or `none`. They change no reply.',
    workers: 'The current number of workers.',
    workers_retiring: 'Workers that will exit when their remaining connections have closed.',
    workers_limited_by:
      'Why a worker that the load needs does not start: `container-memory`, `machine-memory`, `reserved-memory` (ulimit or strict overcommit), or `none`.',
    shards: 'The number of shards.',
    shard_moves: 'How often a shard has moved to another worker.',
  },
  clients: {
    monitor_clients: 'Clients that use MONITOR.',
    oldest_multi_ms: 'The longest time for which a client has been in MULTI.',
    blocked_max_input_buffer: 'The most bytes of requests that wait behind a blocked command.',
    fixed_clients: 'Connections that cannot move to another worker.',
    openssl_connections: 'TLS connections that use io_uring.',
    serving_workers: 'The number of workers over which connections are currently spread.',
    'worker<n>_clients': 'The connections of a worker.',
  },
  memory: {
    'memory_rule_<n>': 'The used bytes, limit, policy and pattern of a `memory-rule`.',
    string_compression: 'The setting `string-compression`.',
    compressed_strings: 'Strings that are stored compressed.',
    compressed_strings_bytes: 'Their compressed size.',
    compressed_strings_original_bytes: 'Their size without compression.',
    compressed_strings_ratio: 'Their compression ratio, or 1.00 if there are none.',
    used_memory_uncompressed: 'About what `used_memory` would be if no string or list were compressed.',
    compression_dictionaries: 'The dictionaries with which new strings are compressed.',
    compression_dictionaries_bytes: 'The memory of all dictionaries, including unfinished and retired ones.',
    compression_dictionary_scope:
      'How ACL users limit the dictionaries: `all`, `per-acl-pattern`, `partial` or `none`.',
    compression_converting: '1 while strings wait for their conversion in the background.',
    compressed_list_nodes: 'The list nodes that `list-compress-depth` has compressed.',
    compressed_list_nodes_bytes: 'Their memory.',
    compressed_list_nodes_original_bytes: 'The memory that they would need without compression.',
    compressed_list_nodes_ratio: 'Their compression ratio, or 1.00 if there are none.',
    container_memory_limit: 'The memory limit of the container, or 0 if there is none.',
    container_memory_used: 'The usage that counts toward that limit. Absent without a limit.',
    container_max_data: 'The size to which the data can currently grow. Absent without a limit.',
    mem_runtime: 'The memory of Node.js, the heaps of its threads, and connection buffers.',
    mem_logs_and_snapshots: 'AOF buffers, the backlog, and old data retained for a snapshot.',
    mem_returns_pages: '1 if free pages are returned to the operating system.',
  },
  persistence: {
    snapshot_memory_limit: 'The effective value of `snapshot-memory`.',
    snapshot_throttled: 'How often snapshots have reached that limit.',
    snapshot_throttled_writes: 'Writes that have waited for snapshot memory.',
    snapshot_waiting_writes: 'Writes that are waiting for it now.',
    client_snapshots: 'The open snapshots of CLIENT SNAPSHOT.',
    client_snapshot_memory: 'The memory that they retain.',
    disk_slow: '1 while the disk is considered slow.',
    disk_slow_causes: 'The causes of the waits for which it is slow.',
    'disk_slow_<cause>': 'An explanation of each of those causes.',
    'disk_wait_<cause>': 'The total time, the number of slow waits, the longest wait and the current wait.',
    aof_fsync_lag_ms: 'The age of the oldest unsynced write in shards that use `everysec` or `always`.',
    aof_fsyncs: 'The fsync calls for the AOF.',
    aof_fsync_usec: 'Their total duration. If it grows by nearly a second per second, check the disk.',
    aof_group_commits: 'The group commits, each of which syncs the writes of one or more shards.',
    aof_unsafe_bytes: 'The bytes of the AOF that are not yet on stable storage.',
  },
  stats: {
    forwarded_commands: 'Commands that the owner of their shard has run for another worker (`cross-shard ring`).',
    single_shard_commands: 'Commands whose keys are in one shard.',
    owner_commands: 'Those of them that ran on the worker that owns the shard.',
    owner_commands_perc: 'The same as a percentage.',
    connection_moves: 'How often a connection has moved to another worker.',
    scripts_taken_back: 'How often a script was rolled back to run again with more latches.',
    dialect_omissions: 'How often data was omitted because a dialect could not express it.',
    latch_holds: 'Latch acquisitions for commands.',
    latch_commands: 'Commands that ran under them, including those in transactions and scripts.',
    latch_commands_per_hold: 'Commands per acquisition. It is 1 for single commands without pipelining.',
    latch_collisions: 'How often a latch was busy, so that the worker had to spin.',
    latch_spin_usec: 'Time spent spinning or behind other batches. Compare it with `eventloop_duration_sum`.',
    latch_waits: 'How often a latch was still busy after spinning, so that the command was suspended.',
    latch_wait_usec: 'The time for which those commands waited. It adds latency but uses no CPU.',
    latch_turns: 'Attempts with priority, which a command gets after repeatedly failing to acquire a latch.',
    master_commands_in_parallel: 'Commands from the master that several workers have shared.',
    batches_sorted: 'Pipeline batches that were sorted by shard, so that they held one latch at a time.',
    batches_in_order_consensus: 'Batches that kept program order because a majority must commit them.',
    batches_in_order_blocked_clients: 'Batches that kept it because clients were blocked on keys of their shard.',
    batches_in_order_cross_shard: 'Batches that kept it for a transaction, or a command with keys in several shards.',
    batches_in_order_long_commands: 'Batches that kept it for a slow command, a string over 64 KiB or long replies.',
    batches_declined: 'Batches whose commands ran one by one, because of MONITOR or a nearby memory limit.',
  },
  health: {
    ready: '1 if the server can serve clients.',
    not_ready_reasons: 'The reasons for which it cannot.',
    'not_ready_<reason>': 'An explanation of each of those reasons.',
  },
  shards: {
    'shard<n>': 'One line for each shard, with the following values.',
    keys: 'The number of keys in all databases.',
    used_memory: 'The bytes of its data.',
    busy_usec: 'The execution time of its commands, estimated from one command in 256.',
    latch_waits: 'The commands that were suspended because its latch was busy.',
    latch_held_usec: 'The estimated time for which commands have held its latch exclusively.',
    latch_utilization: 'That time in percent of about the last 1.5 seconds.',
    journal_head: 'The offset of the end of its AOF records. Absent without an AOF, like the next two.',
    journal_written: 'The offset up to which they survive a kill of the process.',
    journal_safe: 'The offset up to which they are on stable storage.',
    owner: 'The worker that owns it.',
    fsync: 'Its fsync policy.',
    fsyncs: 'Its fsyncs, including those for durability rules, WAITAOF and transactions across shards.',
    fsync_usec: 'Their duration. Shards that are synced together each count the full duration.',
  },
  load: {
    process_uptime_usec: 'The time base for rates.',
    stat_resets: 'The calls of CONFIG RESETSTAT.',
    total_changes: 'Data changes since startup.',
    machine_cpu_ms: 'The idle and total time of all cores of the machine. Low-priority programs count as idle.',
    available_cores: 'The number of cores that the server may use.',
    available_workers: 'The number of workers that it may use.',
    cpu_quota_periods: "The periods of the cgroup's CPU quota.",
    cpu_quota_throttled_periods: 'The periods in which the quota was exhausted.',
    protocol_errors: 'Connections that were closed because of malformed input.',
    watch_conflicts: 'Transactions that were aborted because a watched key had changed.',
    wait_timeouts: 'Calls of WAIT and WAITAOF that timed out.',
    indexing_failures: 'How often an index has rejected a document.',
    local_writes: 'Writes by clients of a server that follows a master.',
    tls_failed_handshakes: 'Failed handshakes on `tls-port`, without connections that sent nothing.',
    tls_server_cert_expires_in_seconds: 'Negative once the certificate has expired. Absent without TLS.',
    'stalls_<cause>': 'The number and duration of the stalls of workers.',
    'worker<n>_busy_usec': "The time during which a worker's event loop was not idle.",
    'slow_calls_<command>': 'The number and duration of the timed calls that took 1 ms or more.',
  },
};
