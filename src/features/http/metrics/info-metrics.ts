/**
 * Exposes INFO fields as metrics with the names and types of redis_exporter, which also reads INFO, so that dashboards
 * built for it work unchanged. Fields that redis_exporter does not support get the prefix `skein_`. To expose another
 * INFO field, add it here.
 */
import type { MetricText, MetricType } from './metric-text.ts';
import { addReplicationMetrics } from './replication-metrics.ts';

/** The fields whose metric has the same name. */
const SAME_NAME: readonly string[] = [
  ...['uptime_in_seconds', 'process_id', 'io_threads_active', 'hz', 'configured_hz'],
  ...['connected_clients', 'blocked_clients', 'tracking_clients', 'pubsub_clients', 'watching_clients'],
  ...['total_watched_keys', 'total_blocking_keys', 'total_blocking_keys_on_nokey'],
  ...['allocator_frag_ratio', 'allocator_frag_bytes', 'allocator_rss_ratio', 'allocator_rss_bytes'],
  ...['number_of_cached_scripts', 'number_of_functions', 'number_of_libraries'],
  ...['mem_fragmentation_ratio', 'mem_fragmentation_bytes', 'mem_clients_normal', 'mem_clients_slaves'],
  ...['lazyfree_pending_objects', 'lazyfreed_objects', 'active_defrag_running'],
  ...['async_loading', 'rdb_changes_since_last_save', 'rdb_bgsave_in_progress', 'rdb_last_bgsave_status'],
  ...['aof_enabled', 'aof_rewrite_in_progress', 'aof_rewrite_scheduled', 'aof_pending_rewrite', 'aof_buffer_length'],
  ...['aof_pending_bio_fsync', 'aof_delayed_fsync', 'aof_last_bgrewrite_status', 'aof_last_write_status'],
  ...['module_fork_in_progress', 'module_fork_last_cow_size'],
  ...['pubsub_channels', 'pubsub_patterns', 'pubsubshard_channels'],
  ...['tracking_total_keys', 'tracking_total_items', 'tracking_total_prefixes'],
  ...['connected_slaves', 'master_repl_offset', 'second_repl_offset', 'repl_backlog_first_byte_offset'],
  ...['slave_expires_tracked_keys', 'cluster_enabled', 'cluster_connections'],
];

/** Pairs of a field's name and its metric's name. */
const GAUGES: readonly (readonly [string, string])[] = [
  ['maxclients', 'max_clients'],
  ['client_recent_max_output_buffer', 'client_recent_max_output_buffer_bytes'],
  ['client_recent_max_input_buffer', 'client_recent_max_input_buffer_bytes'],
  ['used_memory', 'memory_used_bytes'],
  ['used_memory_rss', 'memory_used_rss_bytes'],
  ['used_memory_peak', 'memory_used_peak_bytes'],
  ['used_memory_lua', 'memory_used_lua_bytes'],
  ['used_memory_vm_eval', 'memory_used_vm_eval_bytes'],
  ['used_memory_vm_functions', 'memory_used_vm_functions_bytes'],
  ['used_memory_vm_total', 'memory_used_vm_total'],
  ['used_memory_scripts_eval', 'memory_used_scripts_eval_bytes'],
  ['used_memory_scripts', 'memory_used_scripts_bytes'],
  ['used_memory_functions', 'memory_used_functions_bytes'],
  ['used_memory_overhead', 'memory_used_overhead_bytes'],
  ['used_memory_startup', 'memory_used_startup_bytes'],
  ['used_memory_dataset', 'memory_used_dataset_bytes'],
  ['maxmemory', 'memory_max_bytes'],
  ['total_system_memory', 'total_system_memory_bytes'],
  ['allocator_active', 'allocator_active_bytes'],
  ['allocator_allocated', 'allocator_allocated_bytes'],
  ['allocator_resident', 'allocator_resident_bytes'],
  ['allocator_muzzy', 'allocator_muzzy_bytes'],
  ['mem_cluster_links', 'mem_cluster_links_bytes'],
  ['mem_aof_buffer', 'mem_aof_buffer_bytes'],
  ['mem_replication_backlog', 'mem_replication_backlog_bytes'],
  ['mem_total_replication_buffers', 'mem_total_replication_buffers_bytes'],
  ['mem_not_counted_for_evict', 'mem_not_counted_for_eviction_bytes'],
  ['active_defrag_hits', 'defrag_hits'],
  ['active_defrag_misses', 'defrag_misses'],
  ['active_defrag_key_hits', 'defrag_key_hits'],
  ['active_defrag_key_misses', 'defrag_key_misses'],
  ['migrate_cached_sockets', 'migrate_cached_sockets_total'],
  ['loading', 'loading_dump_file'],
  ['rdb_last_save_time', 'rdb_last_save_timestamp_seconds'],
  ['rdb_last_bgsave_time_sec', 'rdb_last_bgsave_duration_sec'],
  ['rdb_current_bgsave_time_sec', 'rdb_current_bgsave_duration_sec'],
  ['rdb_saves', 'rdb_saves_total'],
  ['rdb_last_cow_size', 'rdb_last_cow_size_bytes'],
  ['rdb_last_load_keys_expired', 'rdb_last_load_expired_keys'],
  ['rdb_last_load_keys_loaded', 'rdb_last_load_loaded_keys'],
  ['aof_last_rewrite_time_sec', 'aof_last_rewrite_duration_sec'],
  ['aof_current_rewrite_time_sec', 'aof_current_rewrite_duration_sec'],
  ['aof_current_size', 'aof_current_size_bytes'],
  ['aof_base_size', 'aof_base_size_bytes'],
  ['current_eviction_exceeded_time', 'current_eviction_exceeded_time_ms'],
  ['repl_backlog_size', 'replication_backlog_bytes'],
  ['repl_backlog_active', 'repl_backlog_is_active'],
  ['repl_backlog_histlen', 'repl_backlog_history_bytes'],
  ['sync_full', 'replica_resyncs_full'],
  ['sync_partial_ok', 'replica_partial_resync_accepted'],
  ['sync_partial_err', 'replica_partial_resync_denied'],
];

const COUNTERS: readonly (readonly [string, string])[] = [
  ['total_connections_received', 'connections_received_total'],
  ['total_commands_processed', 'commands_processed_total'],
  ['rejected_connections', 'rejected_connections_total'],
  ['total_net_input_bytes', 'net_input_bytes_total'],
  ['total_net_output_bytes', 'net_output_bytes_total'],
  ['total_net_repl_input_bytes', 'net_repl_input_bytes_total'],
  ['total_net_repl_output_bytes', 'net_repl_output_bytes_total'],
  ['expired_keys', 'expired_keys_total'],
  ['expired_subkeys', 'expired_subkeys_total'],
  ['evicted_keys', 'evicted_keys_total'],
  ['evicted_clients', 'evicted_clients_total'],
  ['evicted_scripts', 'evicted_scripts_total'],
  ['total_eviction_exceeded_time', 'eviction_exceeded_time_ms_total'],
  ['keyspace_hits', 'keyspace_hits_total'],
  ['keyspace_misses', 'keyspace_misses_total'],
  ['used_cpu_sys', 'cpu_sys_seconds_total'],
  ['used_cpu_user', 'cpu_user_seconds_total'],
  ['used_cpu_sys_children', 'cpu_sys_children_seconds_total'],
  ['used_cpu_user_children', 'cpu_user_children_seconds_total'],
  ['total_error_replies', 'total_error_replies'],
  ['unexpected_error_replies', 'unexpected_error_replies'],
  ['total_reads_processed', 'total_reads_processed'],
  ['total_writes_processed', 'total_writes_processed'],
  ['io_threaded_reads_processed', 'io_threaded_reads_processed'],
  ['io_threaded_writes_processed', 'io_threaded_writes_processed'],
  ['client_query_buffer_limit_disconnections', 'client_query_buffer_limit_disconnections_total'],
  ['client_output_buffer_limit_disconnections', 'client_output_buffer_limit_disconnections_total'],
  ['acl_access_denied_auth', 'acl_access_denied_auth_total'],
  ['acl_access_denied_cmd', 'acl_access_denied_cmd_total'],
  ['acl_access_denied_key', 'acl_access_denied_key_total'],
  ['acl_access_denied_channel', 'acl_access_denied_channel_total'],
  ['acl_access_denied_tls_cert', 'acl_access_denied_tls_cert_total'],
  ['acl_access_denied_db', 'acl_access_denied_db_total'],
];

/** Gauges that redis_exporter does not provide. */
const SKEIN_GAUGES: readonly (readonly [string, string])[] = [
  ['mem_runtime', 'memory_runtime_bytes'],
  ['mem_logs_and_snapshots', 'memory_logs_and_snapshots_bytes'],
  ['mem_returns_pages', 'memory_returns_pages'],
  ['used_memory_uncompressed', 'memory_uncompressed_bytes'],
  ['compressed_strings', 'compressed_strings'],
  ['compressed_strings_bytes', 'compressed_strings_bytes'],
  ['compressed_strings_original_bytes', 'compressed_strings_original_bytes'],
  ['compressed_strings_ratio', 'compressed_strings_ratio'],
  ['compression_dictionaries_bytes', 'compression_dictionaries_bytes'],
  ['compression_converting', 'compression_converting'],
  ['container_memory_limit', 'container_memory_limit_bytes'],
  ['container_memory_used', 'container_memory_used_bytes'],
  ['container_max_data', 'container_max_data_bytes'],
  ['monitor_clients', 'monitor_clients'],
  ['blocked_max_input_buffer', 'blocked_max_input_buffer_bytes'],
  ['ready', 'ready'],
  ['snapshot_memory_limit', 'snapshot_memory_limit_bytes'],
  ['snapshot_waiting_writes', 'snapshot_waiting_writes'],
  ['tls_server_cert_expires_in_seconds', 'tls_server_cert_expires_in_seconds'],
];

/** Counters that redis_exporter does not provide. Each is exported as `skein_<field>_total`. */
const SKEIN_COUNTERS = [
  'dialect_omissions',
  'protocol_errors',
  'watch_conflicts',
  'wait_timeouts',
  'indexing_failures',
  'local_writes',
  'tls_failed_handshakes',
  'cpu_quota_periods',
  'cpu_quota_throttled_periods',
  'latch_holds',
  'latch_commands',
  'snapshot_throttled_writes',
  'raft_stale_disks',
  'raft_relayed_commands',
  'raft_resent_requests',
  'raft_recovered_replies',
  'raft_unknown_outcomes',
];

type InfoMetric = readonly [field: string, name: string, type: MetricType, divisor?: number];

/** All metrics that show one field of INFO. */
export const INFO_METRICS: readonly InfoMetric[] = [
  ...SAME_NAME.map((name): InfoMetric => [name, `redis_${name}`, 'gauge']),
  ...GAUGES.map(([field, name]): InfoMetric => [field, `redis_${name}`, 'gauge']),
  ...COUNTERS.map(([field, name]): InfoMetric => [field, `redis_${name}`, 'counter']),
  ...SKEIN_GAUGES.map(([field, name]): InfoMetric => [field, `skein_${name}`, 'gauge']),
  ...SKEIN_COUNTERS.map((field): InfoMetric => [field, `skein_${field}_total`, 'counter']),
  ['paused_timeout_milliseconds', 'skein_pause_remaining_seconds', 'gauge', 1000],
  ['oldest_multi_ms', 'skein_oldest_multi_seconds', 'gauge', 1000],
  ['latch_spin_usec', 'skein_latch_spin_seconds_total', 'counter', 1e6],
  ['latch_wait_usec', 'skein_latch_wait_seconds_total', 'counter', 1e6],
  ['aof_fsync_usec', 'skein_aof_fsync_seconds_total', 'counter', 1e6],
  ['aof_fsync_lag_ms', 'skein_aof_fsync_lag_seconds', 'gauge', 1000],
  ['total_active_defrag_time', 'skein_defrag_seconds_total', 'counter', 1000],
  ['current_active_defrag_time', 'skein_defrag_current_seconds', 'gauge', 1000],
];

/** Fields that are labels of redis_instance_info. */
const INSTANCE_LABELS = [
  'role',
  'redis_version',
  'redis_mode',
  'os',
  'maxmemory_policy',
  'tcp_port',
  'run_id',
  'process_id',
];

const WORDS: Readonly<Record<string, number>> = { ok: 1, err: 0 };

/** Adds the metrics that come from `info`, the text of INFO. */
export function addInfoMetrics(metrics: MetricText, info: string, nowMs: number): void {
  const fields = new Map<string, string>();
  for (const line of info.split('\r\n')) {
    const colon = line.indexOf(':');
    if (colon > 0) fields.set(line.slice(0, colon), line.slice(colon + 1));
  }
  for (const [field, name, type, divisor = 1] of INFO_METRICS) {
    const text = fields.get(field);
    // Skip fields that INFO omits in the server's current state.
    if (text !== undefined)
      metrics.single(name, type, `The INFO field ${field}.`, (WORDS[text] ?? Number(text)) / divisor);
  }
  metrics.single(
    'redis_latest_fork_seconds',
    'gauge',
    'Duration of the last fork.',
    Number(fields.get('latest_fork_usec')) / 1e6,
  );
  addReplicationMetrics(metrics, fields);
  const startSeconds = Math.floor(nowMs / 1000) - Number(fields.get('uptime_in_seconds'));
  metrics.single('redis_start_time_seconds', 'gauge', 'Unix time at which the server started.', startSeconds);
  const labels = Object.fromEntries(INSTANCE_LABELS.map((name) => [name, fields.get(name) ?? '']));
  metrics.begin('redis_instance_info', 'gauge', 'Information about the server, as labels.');
  metrics.sample('redis_instance_info', labels, 1);
}
