/**
 * Builds the reply of INFO. Each section is a function that adds its fields. A Redis field without a counterpart in
 * Skein is reported as 0 if that is accurate (the event never occurs in Skein), and is omitted otherwise.
 */

import { listenersOf, mainPort } from '../../config/listeners.ts';
import { supervisorOf } from '../../config/supervisor-of.ts';
import { SKEIN_VERSION } from '../../config/version.ts';
import { pageDiscarder } from '../../env/page-advice.ts';
import { POLICY_NAMES } from '../../storage/journal/journal-memory.ts';
import { healthSection } from './health.ts';
import { addCompressionFields } from './info-compression.ts';
import { InfoFields } from './info-fields.ts';
import { addKeySizes } from './info-key-sizes.ts';
import { loadSection } from './info-load.ts';
import type { InfoCommand, InfoSource } from './info-source.ts';
import { modeName } from './info-source.ts';
import { MemoryUse, slotIndexBytes, sum, tableBytes } from './memory-use.ts';
import { modulesSection } from './modules.ts';
import { SAVE, writtenKeys } from './save-state.ts';
import { type CounterName, SHORTAGES } from './server-counters.ts';
import { addDiskWaitFields } from './slow-disk.ts';

const SECONDS_PER_DAY = 86_400;

/**
 * For each shard, whether its keys are included in the statistics of the client's node. Null if the client did not
 * connect to a node port, in which case all shards are included.
 */
type Counted = readonly boolean[] | null;
export type InfoWriter = (
  source: InfoSource,
  fields: InfoFields,
  commands: readonly InfoCommand[],
  counted: Counted,
) => void;

export interface InfoSection {
  /** The argument of INFO that asks for it, in lower case. */
  readonly name: string;
  readonly title: string;
  readonly write: InfoWriter;
  /** True if INFO without arguments shows it. */
  readonly isDefault: boolean;
  /** If this returns false, the section is shown only when it is requested by name. */
  appliesTo?(source: InfoSource): boolean;
}

function overheadBytes({ spaces }: InfoSource): number {
  let bytes = sum(spaces, slotIndexBytes);
  for (const space of spaces)
    for (let db = 0; db < space.rootCount; db++)
      if (space.root(db) !== 0) bytes += tableBytes(space, db) + space.expiries.bytes(db);
  return bytes;
}

function server(source: InfoSource, fields: InfoFields, _commands: unknown, counted: Counted): void {
  const uptime = Math.floor((source.monotonicMs() - source.startedMs) / 1000);
  const hz = source.settings.number('hz');
  fields.add('redis_version', source.settings.text('redis-version'));
  fields.add('skein_version', SKEIN_VERSION);
  fields.add('redis_mode', modeName(source, counted !== null));
  fields.add('os', source.machine.facts().system);
  fields.add('arch_bits', 64);
  fields.add('node_version', process.versions.node);
  fields.add('process_id', source.pid);
  fields.add('process_supervised', supervisorOf(source.settings, process.env));
  fields.add('run_id', source.runId);
  fields.add('tcp_port', mainPort(source.settings));
  fields.add('server_time_usec', source.clockMicros());
  fields.add('uptime_in_seconds', uptime);
  fields.add('uptime_in_days', Math.floor(uptime / SECONDS_PER_DAY));
  fields.add('hz', hz);
  fields.add('configured_hz', hz);
  fields.add('lru_clock', Math.floor(source.monotonicMs() / 1000) & 0xffffff);
  fields.add('executable', source.executablePath);
  fields.add('config_file', source.configFile);
  fields.add('io_threads_active', 0);
  fields.add('availability_zone', source.settings.text('availability-zone'));
  fields.add('io_backend', source.ioBackend);
  fields.add('tls_backend', source.tlsBackend());
  fields.add('node_fallbacks', [...source.nodeFallbacks].sort().join(',') || 'none');
  const { shutdownMs } = source.replication;
  if (shutdownMs !== 0) fields.add('shutdown_in_milliseconds', Math.max(shutdownMs - source.monotonicMs(), 0));
  fields.add('workers', source.owners.inService);
  fields.add('workers_retiring', source.owners.running().length - source.owners.inService);
  fields.add('workers_limited_by', SHORTAGES[source.counters.sum('workerShortage')]);
  fields.add('shards', source.shards);
  fields.add('shard_moves', source.owners.moves);
  for (const { number, name, bind, port } of listenersOf(source.settings)) {
    const binds = bind.map((address) => `,bind=${address}`).join('');
    fields.add(`listener${number}`, `name=${name}${binds}${port === 0 ? '' : `,port=${port}`}`);
  }
}

function clients(source: InfoSource, fields: InfoFields): void {
  const summary = source.clients.summary(source.monotonicMs());
  fields.add('connected_clients', summary.connected);
  fields.add('cluster_connections', source.peerLinks?.linkCount ?? 0);
  fields.add('maxclients', source.settings.number('maxclients'));
  fields.add('client_recent_max_input_buffer', summary.maxQueryBytes);
  fields.add('client_recent_max_output_buffer', summary.maxOutputBytes);
  fields.add('blocked_clients', summary.blocked);
  fields.add('total_blocking_keys', source.blocked.keyCount());
  fields.add('total_blocking_keys_on_nokey', source.blocked.endCount());
  fields.add('tracking_clients', source.pushes.trackingClients());
  fields.add('pubsub_clients', summary.subscribers);
  fields.add('watching_clients', summary.watching);
  fields.add('total_watched_keys', source.watches.keyCount());
  const pause = source.pauseState();
  fields.add('paused_reason', pause.endMs === 0 ? 'none' : 'client_pause');
  fields.add('paused_actions', pause.endMs === 0 ? 'none' : pause.all ? 'all' : 'write');
  fields.add('paused_timeout_milliseconds', pause.endMs === 0 ? 0 : Math.max(0, pause.endMs - source.monotonicMs()));
  fields.add('monitor_clients', summary.monitors);
  fields.add('oldest_multi_ms', Math.floor(summary.oldestMultiMs));
  fields.add('blocked_max_input_buffer', summary.maxBlockedQueryBytes);
  fields.add('fixed_clients', source.counters.sum('fixedConnections'));
  fields.add('openssl_connections', source.counters.sum('sslConnections'));
  fields.add('serving_workers', source.counters.sum('servingWorkers'));
  for (const worker of source.owners.running()) {
    fields.add(`worker${worker}_clients`, source.clients.countOf(worker));
  }
}

function ratio(part: number, whole: number): string {
  return whole === 0 ? '0.00' : (part / whole).toFixed(2);
}

function compressedLists({ spaces }: InfoSource, fields: InfoFields): void {
  let [nodes, stored, original] = [0, 0, 0];
  for (const { values } of spaces) {
    nodes += values.compressedNodes.values;
    stored += values.compressedNodes.storedBytes;
    original += values.compressedNodes.originalBytes;
  }
  fields.add('compressed_list_nodes', nodes);
  fields.add('compressed_list_nodes_bytes', stored);
  fields.add('compressed_list_nodes_original_bytes', original);
  fields.add('compressed_list_nodes_ratio', nodes === 0 ? '1.00' : ratio(original, stored));
}

function memory(source: InfoSource, fields: InfoFields): void {
  const use = new MemoryUse(source);
  const { usedBytes: used, dataBytes: allocated, activeBytes: active, residentBytes: resident, rss } = use;
  const peak = source.samples.peakBytes(used);
  fields.bytes('used_memory', used);
  fields.bytes('used_memory_rss', rss);
  fields.bytes('used_memory_peak', peak);
  fields.add('used_memory_peak_perc', `${ratio(used * 100, peak)}%`);
  // The overhead also includes scripts, connections and logs, that is, all used memory other than data.
  const overhead = overheadBytes(source) + Math.max(0, used - use.dataBytes);
  const dataset = Math.max(0, used - overhead);
  fields.add('used_memory_overhead', overhead);
  // used_memory_startup is 0, because none of the memory that used_memory counts exists at startup.
  fields.zeros('used_memory_startup');
  fields.add('used_memory_dataset', dataset);
  fields.add('used_memory_dataset_perc', `${ratio(dataset * 100, used)}%`);
  fields.add('allocator_allocated', allocated);
  fields.add('allocator_active', active);
  fields.add('allocator_resident', resident);
  const { scripts, scriptBytes, libraries, libraryBytes, functions } = source.scripting.stats();
  const heapBytes = source.counters.sum('scriptHeapBytes');
  // Scripts and functions share one engine, so all of its heap is reported under eval.
  fields.add('used_memory_vm_eval', heapBytes);
  fields.bytes('used_memory_lua', heapBytes);
  fields.add('used_memory_scripts_eval', scriptBytes);
  fields.add('number_of_cached_scripts', scripts);
  fields.add('number_of_functions', functions);
  fields.add('number_of_libraries', libraries);
  fields.zeros('used_memory_vm_functions');
  fields.bytes('used_memory_vm_total', heapBytes);
  fields.add('used_memory_functions', libraryBytes);
  fields.bytes('used_memory_scripts', scriptBytes + libraryBytes);
  fields.bytes('total_system_memory', source.machine.facts().memoryBytes);
  fields.bytes('maxmemory', source.settings.number('maxmemory'));
  fields.add('maxmemory_policy', source.settings.text('maxmemory-policy'));
  memoryRules(source, fields);
  addCompressionFields(source, fields, used);
  compressedLists(source, fields);
  source.samples.container.addInfo(fields);
  fields.add('allocator_frag_ratio', ratio(active, allocated));
  fields.add('allocator_frag_bytes', active - allocated);
  fields.add('allocator_rss_ratio', ratio(resident, active));
  fields.add('allocator_rss_bytes', resident - active);
  fields.add('rss_overhead_ratio', ratio(rss, resident));
  fields.add('rss_overhead_bytes', rss - resident);
  fields.add('mem_fragmentation_ratio', ratio(rss, use.neededBytes));
  fields.add('mem_fragmentation_bytes', rss - use.neededBytes);
  fields.add('mem_runtime', use.runtimeBytes);
  fields.add('mem_logs_and_snapshots', use.logBytes);
  fields.add('mem_returns_pages', +(pageDiscarder() !== null));
  fields.add('mem_clients_normal', source.clients.totalBytes());
  fields.add('mem_aof_buffer', use.journalBytes);
  const { backlog, replicas } = source.replication.keptBytes();
  fields.add('mem_clients_slaves', replicas);
  fields.add('mem_replication_backlog', backlog);
  fields.add('mem_total_replication_buffers', backlog + replicas);
  fields.add('mem_cluster_links', source.peerLinks?.unsentBytes ?? 0);
  fields.add('mem_not_counted_for_evict', use.notCountedBytes);
  fields.zeros('allocator_muzzy');
  fields.add('mem_allocator', 'skein-arena');
  fields.add('active_defrag_running', highest(source, 'defragEffort'));
  fields.add(
    'lazyfree_pending_objects',
    sum(source.spaces, ({ values }) => values.objectsPending),
  );
  fields.add(
    'lazyfreed_objects',
    source.samples.marks.raise('freedObjects', () => sum(source.spaces, ({ values }) => values.objectsFreed)),
  );
}

/** Adds a field for each memory rule. The pattern comes last, because it can contain any character. */
function memoryRules({ settings, spaces }: InfoSource, fields: InfoFields): void {
  const words = settings.text('memory-rule').split(' ');
  for (let rule = 0; rule * 3 + 2 < words.length; rule++) {
    const [pattern, limit, policy] = words.slice(rule * 3);
    const used = sum(spaces, ({ accounts, index }) => accounts.bytesOf(rule) + (index?.bytesOf(rule) ?? 0));
    fields.add(`memory_rule_${rule + 1}`, `used=${used},limit=${limit},policy=${policy},pattern=${pattern}`);
  }
}

function loading(source: InfoSource, fields: InfoFields): void {
  const { beganMs, totalBytes, loadedBytes } = source.loadProgress();
  const elapsedSeconds = beganMs === 0 ? 0 : Math.floor((source.monotonicMs() - beganMs) / 1000);
  fields.add('loading_start_time', Math.floor(beganMs / 1000));
  fields.add('loading_total_bytes', totalBytes);
  fields.add('loading_loaded_bytes', loadedBytes);
  fields.add('loading_loaded_perc', `${ratio(loadedBytes * 100, totalBytes)}%`);
  // There is no estimate in the first second.
  const left = Math.floor((elapsedSeconds * (totalBytes - loadedBytes)) / (loadedBytes + 1));
  fields.add('loading_eta_seconds', elapsedSeconds === 0 ? 1 : left);
}

function persistence(source: InfoSource, fields: InfoFields): void {
  const { journals } = source;
  const enabled = journals.some((journal) => journal.enabled);
  fields.add('loading', source.loading ? 1 : 0);
  fields.add('async_loading', source.asyncLoading ? 1 : 0);
  const { saves } = source;
  const begunMs = saves[SAVE.begunMs];
  const saving = begunMs !== 0 || saves[SAVE.rewriteBegunMs] !== 0;
  fields.add('current_cow_size', saving ? saves[SAVE.keptBytes] : 0);
  fields.add('current_fork_perc', saving ? ratio(writtenKeys(saves) * 100, saves[SAVE.keysTotal]) : '0.00');
  fields.add('current_save_keys_processed', saving ? writtenKeys(saves) : 0);
  fields.add('current_save_keys_total', saving ? saves[SAVE.keysTotal] : 0);
  fields.add('rdb_changes_since_last_save', source.counters.sum('changes') - saves[SAVE.changesThen]);
  fields.add('rdb_bgsave_in_progress', begunMs === 0 ? 0 : 1);
  fields.add('rdb_last_save_time', Math.floor(saves[SAVE.lastSaveMs] / 1000));
  fields.add('rdb_last_bgsave_status', saves[SAVE.failed] === 0 ? 'ok' : 'err');
  fields.add('rdb_last_bgsave_time_sec', saves[SAVE.lastSeconds]);
  fields.add('rdb_current_bgsave_time_sec', begunMs === 0 ? -1 : Math.floor((source.monotonicMs() - begunMs) / 1000));
  fields.add('rdb_saves', saves[SAVE.saves]);
  fields.add('rdb_last_cow_size', saves[SAVE.lastKeptBytes]);
  fields.add('rdb_last_load_keys_expired', saves[SAVE.expiredKeys]);
  fields.add('rdb_last_load_keys_loaded', saves[SAVE.loadedKeys]);
  fields.add('snapshot_memory_limit', source.snapshotMemory.boundBytes());
  fields.add('snapshot_throttled', source.snapshotMemory.timesFull());
  fields.add('client_snapshots', source.readViews.count);
  fields.add('client_snapshot_memory', source.readViews.keptBytes);
  fields.add('snapshot_throttled_writes', source.counters.sum('throttledWrites'));
  const admitted = source.counters.sum('admittedWrites');
  fields.add('snapshot_waiting_writes', Math.max(0, source.counters.sum('throttledWrites') - admitted));
  fields.add('aof_enabled', enabled ? 1 : 0);
  const rewriteMs = saves[SAVE.rewriteBegunMs];
  fields.add('aof_rewrite_in_progress', rewriteMs === 0 ? 0 : 1);
  fields.add('aof_rewrite_scheduled', saves[SAVE.rewriteScheduled]);
  fields.add('aof_last_rewrite_time_sec', saves[SAVE.rewriteLastSeconds]);
  fields.add(
    'aof_current_rewrite_time_sec',
    rewriteMs === 0 ? -1 : Math.floor((source.monotonicMs() - rewriteMs) / 1000),
  );
  fields.add('aof_last_bgrewrite_status', saves[SAVE.rewriteFailed] === 0 ? 'ok' : 'err');
  fields.add('aof_rewrites', saves[SAVE.rewrites]);
  fields.add('aof_last_write_status', source.diskBroken() ? 'err' : 'ok');
  fields.zeros('module_fork_in_progress', 'module_fork_last_cow_size');
  if (source.loading || source.asyncLoading) loading(source, fields);
  addDiskWaitFields(source.diskWaits, fields);
  if (!enabled) return;
  fields.add('aof_base_size', saves[SAVE.baseBytes]);
  const closedBytes = saves[SAVE.baseBytes] + saves[SAVE.closedIncrementBytes];
  fields.add('aof_current_size', closedBytes + sum(journals, (journal) => journal.fileBytes()));
  fields.add('aof_pending_rewrite', saves[SAVE.rewriteScheduled]);
  fields.add('aof_pending_bio_fsync', journals.filter((journal) => journal.written() > journal.durable()).length);
  fields.add('aof_delayed_fsync', source.diskWaits.slowWaits('fsync'));
  fields.add('aof_fsync_lag_ms', source.diskWaits.syncLagMs(source.monotonicMs()));
  fields.add('aof_fsyncs', source.syncStatistic('syncs'));
  fields.add('aof_fsync_usec', Math.round(source.syncStatistic('syncMs') * 1000));
  fields.add('aof_group_commits', source.syncStatistic('commits'));
  fields.add(
    'aof_buffer_length',
    sum(journals, (journal) => journal.head() - journal.written()),
  );
  fields.add(
    'aof_unsafe_bytes',
    sum(journals, (journal) => journal.head() - journal.durable()),
  );
}

/** Fields of INFO stats that show one counter. */
const PLAIN_STATS: readonly [field: string, counter: CounterName][] = [
  ['rejected_connections', 'connectionsRejected'],
  ['evicted_keys', 'evictedKeys'],
  ['evicted_clients', 'evictedClients'],
  ['evicted_scripts', 'evictedScripts'],
  ['total_reads_processed', 'readsProcessed'],
  ['total_writes_processed', 'writesProcessed'],
  ['client_query_buffer_limit_disconnections', 'inputLimitDisconnections'],
  ['client_output_buffer_limit_disconnections', 'outputLimitDisconnections'],
  ['acl_access_denied_auth', 'deniedAuthentications'],
  ['acl_access_denied_cmd', 'deniedCommands'],
  ['acl_access_denied_key', 'deniedKeys'],
  ['acl_access_denied_channel', 'deniedChannels'],
  ['acl_access_denied_tls_cert', 'deniedCertificates'],
  ['acl_access_denied_db', 'deniedDatabases'],
  ['forwarded_commands', 'forwardedCommands'],
  ['single_shard_commands', 'singleShardCommands'],
  ['owner_commands', 'ownerCommands'],
  ['connection_moves', 'connectionMoves'],
  ['scripts_taken_back', 'scriptsTakenBack'],
  ['total_net_repl_output_bytes', 'replicaOutputBytes'],
  ['total_net_repl_input_bytes', 'replicationInputBytes'],
  ['slave_expires_tracked_keys', 'localExpiries'],
  ['unexpected_error_replies', 'failedMasterCommands'],
  ['dialect_omissions', 'dialectOmissions'],
  ['migrate_cached_sockets', 'cachedLinks'],
  ['sync_full', 'fullSyncs'],
  ['sync_partial_ok', 'partialSyncs'],
  ['sync_partial_err', 'refusedPartialSyncs'],
  ['active_defrag_hits', 'defragHits'],
  ['active_defrag_misses', 'defragMisses'],
  ['active_defrag_key_hits', 'defragKeyHits'],
  ['active_defrag_key_misses', 'defragKeyMisses'],
];

/** Fields of INFO stats whose counter is decremented when an operation is rolled back or repeated. */
const UNDOABLE_STATS = [
  ['expired_keys', 'expiredKeys'],
  ['expired_subkeys', 'expiredFields'],
  ['keyspace_hits', 'keyspaceHits'],
  ['keyspace_misses', 'keyspaceMisses'],
] as const;

/** Fields of features that do not exist in this version. */
const UNUSED_STATS: readonly string[] = [
  ...['total_forks', 'latest_fork_usec', 'io_threaded_reads_processed', 'io_threaded_writes_processed'],
];

/**
 * Returns the maximum of a counter over all threads. Used for work that threads do in parallel, where a sum would be
 * misleading.
 */
function highest(source: InfoSource, counter: CounterName): number {
  return Math.round(Math.max(...source.counters.perThread(counter)));
}

/** Adds the statistics of latches and batches. */
function latches({ counters }: InfoSource, fields: InfoFields): void {
  const [holds, commands] = [counters.sum('latchHolds'), counters.sum('latchCommands')];
  fields.add('latch_holds', holds);
  fields.add('latch_commands', commands);
  fields.add('latch_commands_per_hold', ratio(commands, holds));
  fields.add('latch_collisions', counters.sum('latchCollisions'));
  fields.add('latch_spin_usec', Math.round(counters.sum('latchSpinMs') * 1000));
  fields.add('latch_waits', counters.sum('latchWaits'));
  fields.add('latch_wait_usec', Math.round(counters.sum('latchWaitMs') * 1000));
  fields.add('latch_turns', counters.sum('latchTurns'));
  fields.add('master_commands_in_parallel', counters.sum('parallelMasterCommands'));
  fields.add('batches_sorted', counters.sum('sortedBatches'));
  fields.add('batches_in_order_consensus', counters.sum('orderedForConsensus'));
  fields.add('batches_in_order_blocked_clients', counters.sum('orderedForWaiters'));
  fields.add('batches_in_order_cross_shard', counters.sum('orderedForCrossShard'));
  fields.add('batches_in_order_long_commands', counters.sum('orderedForLongCommands'));
  fields.add('batches_declined', counters.sum('declinedBatches'));
}

function stats(source: InfoSource, fields: InfoFields): void {
  const { counters, samples } = source;
  fields.add('total_connections_received', counters.sum('connectionsReceived'));
  fields.add('total_commands_processed', counters.sum('commandsProcessed'));
  fields.add('instantaneous_ops_per_sec', samples.opsPerSecond());
  fields.add('total_eviction_exceeded_time', Math.round(samples.totalExceededMs(source.monotonicMs())));
  fields.add('current_eviction_exceeded_time', Math.round(samples.exceededMs(source.monotonicMs())));
  fields.add('total_net_input_bytes', counters.sum('netInputBytes'));
  fields.add('total_net_output_bytes', counters.sum('netOutputBytes'));
  fields.add('instantaneous_input_kbps', (samples.inputBytesPerSecond() / 1024).toFixed(2));
  fields.add('instantaneous_output_kbps', (samples.outputBytesPerSecond() / 1024).toFixed(2));
  for (const [field, counter] of UNDOABLE_STATS)
    fields.add(
      field,
      samples.marks.raise(counter, () => counters.sum(counter)),
    );
  for (const [field, counter] of PLAIN_STATS) fields.add(field, counters.sum(counter));
  fields.add(
    'owner_commands_perc',
    `${ratio(counters.sum('ownerCommands') * 100, counters.sum('singleShardCommands'))}%`,
  );
  latches(source, fields);
  const { pushes } = source;
  fields.add('pubsub_channels', pushes.channelCount());
  fields.add('pubsub_patterns', pushes.patternCount());
  fields.add('pubsubshard_channels', pushes.shardChannelCount());
  fields.add('tracking_total_keys', pushes.trackedKeys());
  fields.add('tracking_total_items', pushes.trackedItems());
  fields.add('tracking_total_prefixes', pushes.trackedPrefixes());
  fields.add('total_error_replies', source.errorStats.total());
  fields.add('instantaneous_input_repl_kbps', (samples.masterBytesPerSecond() / 1024).toFixed(2));
  fields.add('instantaneous_output_repl_kbps', (samples.replicaBytesPerSecond() / 1024).toFixed(2));
  fields.add('total_active_defrag_time', highest(source, 'defragTotalMs'));
  fields.add('current_active_defrag_time', highest(source, 'defragCurrentMs'));
  fields.add('eventloop_cycles', counters.sum('loopCycles'));
  fields.add('eventloop_duration_sum', Math.round(counters.sum('loopMs') * 1000));
  fields.add('eventloop_duration_cmd_sum', Math.round(counters.sum('quantumMs') * 1000));
  fields.add('instantaneous_eventloop_cycles_per_sec', samples.cyclesPerSecond());
  fields.add('instantaneous_eventloop_duration_usec', samples.microsPerCycle());
  fields.zeros(...UNUSED_STATS);
}

function cpu(source: InfoSource, fields: InfoFields): void {
  const { system, user } = source.machine.cpuUsage();
  fields.add('used_cpu_sys', (system / 1e6).toFixed(6));
  fields.add('used_cpu_user', (user / 1e6).toFixed(6));
  fields.add('used_cpu_sys_children', '0.000000');
  fields.add('used_cpu_user_children', '0.000000');
}

function commandstats(source: InfoSource, fields: InfoFields, commands: readonly InfoCommand[]): void {
  for (const { name, ids } of commands) {
    const counts = ids.map((id) => source.commandStats.stats(id));
    const calls = sum(counts, (one) => one.calls);
    const rejected = sum(counts, (one) => one.rejected);
    const failed = sum(counts, (one) => one.failed);
    if (calls + rejected + failed === 0) continue;
    const micros = sum(counts, (one) => one.micros);
    // Keep the order of these values, because monitoring tools parse them by position.
    const time = `usec=${Math.round(micros)},usec_per_call=${ratio(micros, calls)}`;
    fields.add(`cmdstat_${name}`, `calls=${calls},${time},rejected_calls=${rejected},failed_calls=${failed}`);
  }
}

function latencystats(source: InfoSource, fields: InfoFields, commands: readonly InfoCommand[]): void {
  const shown = source.settings
    .text('latency-tracking-info-percentiles')
    .split(' ')
    .filter((word) => word !== '');
  if (!source.settings.flag('latency-tracking') || shown.length === 0) return;
  for (const { name, ids } of commands) {
    const micros = source.latencyHistograms.percentiles(ids, shown.map(Number));
    if (micros === null) continue;
    const values = shown.map((percent, i) => `p${percent}=${micros[i].toFixed(3)}`);
    fields.add(`latency_percentiles_usec_${name}`, values.join(','));
  }
}

function errorstats(source: InfoSource, fields: InfoFields): void {
  for (const { code, count } of source.errorStats.stats()) fields.add(`errorstat_${code}`, `count=${count}`);
}

function countedSpaces(source: InfoSource, counted: Counted): InfoSource['spaces'] {
  return source.spaces.filter((_, shard) => counted === null || counted[shard]);
}

function keysizes(source: InfoSource, fields: InfoFields, _commands: unknown, counted: Counted): void {
  addKeySizes(countedSpaces(source, counted), source.databases, fields);
}

function keyspace(source: InfoSource, fields: InfoFields, _commands: unknown, counted: Counted): void {
  const spaces = countedSpaces(source, counted);
  for (let db = 0; db < source.databases; db++) {
    let keys = 0;
    for (const space of spaces) if (space.root(db) !== 0) keys += space.visibleCount(db);
    if (keys <= 0) continue;
    const expires = sum(spaces, (space) => space.visibleExpiries(db));
    const subexpiry = sum(spaces, (space) => space.fieldExpiries.count(db));
    const line = `keys=${keys},expires=${expires},avg_ttl=${source.averageTtl(db)},subexpiry=${subexpiry}`;
    fields.add(`db${db}`, line);
  }
}

function shards(source: InfoSource, fields: InfoFields): void {
  source.spaces.forEach((space, shard) => {
    let keys = 0;
    for (let db = 0; db < source.databases; db++) keys += space.visibleCount(db);
    const journal = source.journals[shard];
    const busy = Math.round(source.shardLoads.busyMicros(shard));
    const load = `keys=${keys},used_memory=${space.arena.liveBytes()},busy_usec=${busy},latch_waits=${source.latchWaits(shard)}`;
    const held = Math.round(source.shardLoads.heldMicros(shard));
    const latch = `latch_held_usec=${held},latch_utilization=${(100 * source.shardLoads.utilization(shard)).toFixed(2)}`;
    const positions = journal.enabled
      ? `,journal_head=${journal.head()},journal_written=${journal.written()},journal_safe=${journal.durable()}`
      : '';
    const syncMicros = Math.round(journal.syncMs() * 1000);
    const fsync = `fsync=${POLICY_NAMES[journal.policy]},fsyncs=${journal.syncs()},fsync_usec=${syncMicros}`;
    fields.add(`shard${shard}`, `${load},${latch}${positions},owner=${source.owners.ofShard[shard]},${fsync}`);
  });
}

/** The sections of a server without features. */
export const CORE_SECTIONS: readonly InfoSection[] = [
  { name: 'server', title: 'Server', write: server, isDefault: true },
  { name: 'clients', title: 'Clients', write: clients, isDefault: true },
  { name: 'memory', title: 'Memory', write: memory, isDefault: true },
  { name: 'persistence', title: 'Persistence', write: persistence, isDefault: true },
  { name: 'stats', title: 'Stats', write: stats, isDefault: true },
  { name: 'cpu', title: 'CPU', write: cpu, isDefault: true },
  { name: 'modules', title: 'Modules', write: modulesSection, isDefault: true },
  { name: 'commandstats', title: 'Commandstats', write: commandstats, isDefault: false },
  { name: 'latencystats', title: 'Latencystats', write: latencystats, isDefault: false },
  { name: 'errorstats', title: 'Errorstats', write: errorstats, isDefault: true },
  { name: 'health', title: 'Health', write: healthSection, isDefault: true },
  { name: 'keyspace', title: 'Keyspace', write: keyspace, isDefault: true },
  { name: 'keysizes', title: 'Keysizes', write: keysizes, isDefault: true },
  { name: 'shards', title: 'Shards', write: shards, isDefault: false },
  { name: 'load', title: 'Load', write: loadSection, isDefault: false },
];

/**
 * Returns the reply of INFO. `names` contains lower-case section names, or 'default', 'all' or 'everything'. If it is
 * empty, the default sections are shown.
 */
export function infoText(
  source: InfoSource,
  names: readonly string[],
  commands: readonly InfoCommand[],
  counted: Counted = null,
): string {
  const all = names.includes('all') || names.includes('everything');
  const usual = names.length === 0 || names.includes('default');
  const parts: string[] = [];
  for (const { name, title, write, isDefault, appliesTo } of source.infoSections) {
    const isImplied = (all || (usual && isDefault)) && appliesTo?.(source) !== false;
    if (!isImplied && !names.includes(name)) continue;
    const fields = new InfoFields();
    write(source, fields, commands, counted);
    parts.push(`# ${title}\r\n${fields.text}`);
  }
  return parts.join('\r\n');
}
