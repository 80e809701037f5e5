/**
 * Third-party tools read the fields of INFO and MEMORY STATS by name. Skein must report every field that Redis reports,
 * except the fields listed in this file.
 */
import { afterAll, expect, test } from 'vitest';
import { describeWith } from '../support/describe-with.ts';
import { decodeReply } from '../support/reply-reader.ts';
import { SKEIN, STOCK } from '../support/server-command.ts';
import { ServerGroup } from '../support/server-process.ts';
import { waitUntil } from '../support/wait-until.ts';
import { InProcess } from '../unit/commands/in-process.ts';

const servers = new ServerGroup();
afterAll(() => servers.removeAll());

/** These fields describe how Redis was built. */
const OF_ITS_BUILD = [
  ...['atomicvar_api', 'gcc_version', 'monotonic_clock', 'multiplexing_api'],
  ...['redis_build_id', 'redis_git_dirty', 'redis_git_sha1'],
];
/** Skein has no value for these fields, or the value would have another meaning. */
const LEFT_OUT = [
  ...['aof_last_cow_size', 'aof_rewrites_consecutive_failures', 'current_cow_peak', 'current_cow_size_age'],
  ...['clients_in_timeout_table', 'dump_payload_sanitizations', 'reply_buffer_expands', 'reply_buffer_shrinks'],
  ...['expire_cycle_cpu_milliseconds', 'expired_stale_perc', 'expired_time_cap_reached_count'],
  ...['used_cpu_sys_main_thread', 'used_cpu_user_main_thread'],
];

/**
 * The fields that redis_exporter 1.8x exports as gauges and counters. Fields of modules, Sentinel and other servers are
 * omitted.
 */
const EXPORTER = `
  uptime_in_seconds process_id io_threads_active connected_clients blocked_clients maxclients tracking_clients clients_in_timeout_table
  pubsub_clients watching_clients total_watched_keys total_blocking_keys total_blocking_keys_on_nokey client_recent_max_output_buffer
  client_recent_max_input_buffer allocator_active allocator_allocated allocator_resident allocator_frag_ratio allocator_frag_bytes
  allocator_muzzy allocator_rss_ratio allocator_rss_bytes used_memory used_memory_rss used_memory_peak used_memory_lua
  used_memory_vm_eval used_memory_scripts_eval used_memory_overhead used_memory_startup used_memory_dataset number_of_cached_scripts
  number_of_functions number_of_libraries used_memory_vm_functions used_memory_scripts used_memory_functions used_memory_vm_total
  maxmemory mem_fragmentation_ratio mem_fragmentation_bytes mem_clients_slaves mem_clients_normal mem_cluster_links mem_aof_buffer
  mem_replication_backlog expired_stale_perc mem_not_counted_for_evict mem_total_replication_buffers
  mem_overhead_db_hashtable_rehashing lazyfree_pending_objects lazyfreed_objects active_defrag_running migrate_cached_sockets
  active_defrag_hits active_defrag_misses active_defrag_key_hits active_defrag_key_misses loading async_loading
  rdb_changes_since_last_save rdb_bgsave_in_progress rdb_last_save_time rdb_last_bgsave_status rdb_last_bgsave_time_sec
  rdb_current_bgsave_time_sec rdb_saves rdb_last_cow_size rdb_last_load_keys_expired rdb_last_load_keys_loaded aof_enabled
  aof_rewrite_in_progress aof_rewrite_scheduled aof_last_rewrite_time_sec aof_current_rewrite_time_sec aof_last_cow_size
  aof_current_size aof_base_size aof_pending_rewrite aof_buffer_length aof_pending_bio_fsync aof_delayed_fsync
  aof_last_bgrewrite_status aof_last_write_status module_fork_in_progress module_fork_last_cow_size current_eviction_exceeded_time
  pubsub_channels pubsub_patterns pubsubshard_channels latest_fork_usec tracking_total_keys tracking_total_items
  tracking_total_prefixes instantaneous_eventloop_cycles_per_sec instantaneous_eventloop_duration_usec connected_slaves
  repl_backlog_size repl_backlog_active repl_backlog_first_byte_offset repl_backlog_histlen master_repl_offset second_repl_offset
  slave_expires_tracked_keys sync_full sync_partial_ok sync_partial_err total_connections_received total_commands_processed
  rejected_connections total_net_input_bytes total_net_output_bytes total_net_repl_input_bytes total_net_repl_output_bytes
  expired_subkeys expired_keys expired_time_cap_reached_count expire_cycle_cpu_milliseconds evicted_keys evicted_clients
  evicted_scripts total_eviction_exceeded_time keyspace_hits keyspace_misses eventloop_cycles eventloop_duration_sum
  eventloop_duration_cmd_sum used_cpu_sys used_cpu_user used_cpu_sys_children used_cpu_user_children used_cpu_sys_main_thread
  used_cpu_user_main_thread unexpected_error_replies total_error_replies dump_payload_sanitizations total_reads_processed
  total_writes_processed io_threaded_reads_processed io_threaded_writes_processed client_query_buffer_limit_disconnections
  client_output_buffer_limit_disconnections reply_buffer_shrinks reply_buffer_expands acl_access_denied_auth acl_access_denied_cmd
  acl_access_denied_key acl_access_denied_channel role redis_version redis_mode os maxmemory_policy tcp_port run_id configured_hz hz`;
const REDIS_INSIGHT = `
  redis_version redis_mode os arch_bits uptime_in_seconds uptime_in_days role used_memory maxmemory maxmemory_policy
  number_of_cached_scripts connected_clients instantaneous_ops_per_sec instantaneous_input_kbps instantaneous_output_kbps
  keyspace_hits keyspace_misses used_cpu_sys used_cpu_user cluster_enabled db0`;
const ANOTHER_REDIS_DESKTOP_MANAGER = `
  redis_version os process_id used_memory_human used_memory_peak_human used_memory_lua connected_clients
  total_connections_received total_commands_processed db0`;

/**
 * Fields of newer servers that the tools above also read. Skein has no value for these fields, and the tools skip
 * missing fields.
 */
const NEWER_LEFT_OUT = ['mem_overhead_db_hashtable_rehashing'];

const fieldsOf = (info: string): string[] =>
  [...info.matchAll(/^(\w+):/gm)]
    .map(([, name]) => name)
    .filter((name) => !/^(cmdstat|latency_perc|errorstat)_/.test(name));

describeWith([STOCK.program], 'field names that other tools read', () => {
  test('INFO, MEMORY STATS and INFO keyspace have the fields of Redis', async () => {
    const stock = await (await servers.start({ command: STOCK })).connect();
    const skein = new InProcess();
    const ask = async (...words: string[]) =>
      [decodeReply(Buffer.from(skein.run(...words), 'latin1')), await stock.must(...words)] as const;
    await ask('SET', 'k', 'v', 'EX', '100');

    const [mine, theirs] = (await ask('INFO', 'everything')).map((info) => fieldsOf(String(info)));
    expect(theirs.filter((name) => !mine.includes(name)).sort()).toEqual([...OF_ITS_BUILD, ...LEFT_OUT].sort());

    const stats = (await ask('MEMORY', 'STATS')).map((flat) => (flat as string[]).filter((_, i) => i % 2 === 0));
    expect(stats[1].filter((name) => !stats[0].includes(name))).toEqual([]);

    // As in Redis 8, the additional field `subexpiry` counts the hashes that contain expiring fields.
    const lines = (await ask('INFO', 'keyspace')).map((info) => String(info).replace(/=\d+/g, ''));
    expect(lines[0].replace(',subexpiry', '')).toBe(lines[1]);
  });
});

test.each([
  ['redis_exporter', EXPORTER],
  ['RedisInsight', REDIS_INSIGHT],
  ['Another Redis Desktop Manager', ANOTHER_REDIS_DESKTOP_MANAGER],
])('INFO has the fields that %s reads, except those listed as omitted', (_tool, list) => {
  const server = new InProcess();
  server.run('SET', 'k', 'v');
  const found = new Set(fieldsOf(server.run('INFO', 'everything')));
  const missing = list.split(/\s+/).filter((name) => name !== '' && !found.has(name));
  expect(missing.filter((name) => !LEFT_OUT.includes(name) && !NEWER_LEFT_OUT.includes(name))).toEqual([]);
});

test('the fields listed as omitted are really absent', () => {
  const found = fieldsOf(new InProcess().run('INFO', 'everything'));
  expect([...LEFT_OUT, ...NEWER_LEFT_OUT].filter((name) => found.includes(name))).toEqual([]);
});

test('stats track script memory, expired hash fields and watched keys', async () => {
  const server = await servers.start({ command: SKEIN, skeinOptions: { workers: 2, shards: 2 } });
  const client = await server.connect();
  const figure = async (name: string) =>
    Number(new RegExp(`^${name}:(\\d+)`, 'm').exec(String(await client.must('INFO', 'everything')))?.[1]);
  expect(await figure('used_memory_lua')).toBe(0);
  await client.must('EVAL', 'return #string.rep("x", 100000)', '0');
  await waitUntil('the memory of scripts is measured', async () => (await figure('used_memory_lua')) > 1000);
  await client.must('HSET', 'h', 'a', '1', 'b', '2', 'c', '3');
  await client.must('HPEXPIRE', 'h', '1', 'FIELDS', '2', 'a', 'b');
  await waitUntil('two fields expire', async () => (await figure('expired_subkeys')) === 2);
  await client.must('WATCH', 'h', 'none');
  const other = await server.connect();
  await other.must('WATCH', 'h');
  expect([await figure('total_watched_keys'), await figure('watching_clients')]).toEqual([2, 2]);
  await client.must('UNWATCH');
  await waitUntil('one key stays watched', async () => (await figure('total_watched_keys')) === 1);
});
