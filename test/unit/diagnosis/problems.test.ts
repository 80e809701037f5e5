/** Tests each rule on both sides of its threshold, with made-up INFO fields that are ten seconds apart. */
import { expect, test } from 'vitest';
import { diagnose } from '../../../src/diagnosis/diagnose.ts';
import { REFUSALS } from '../../../src/diagnosis/problems/error-rules.ts';
import { STALL_ADVICE } from '../../../src/diagnosis/problems/latency-rules.ts';
import { RULES } from '../../../src/diagnosis/problems/problems.ts';
import { READINESS_RULES } from '../../../src/diagnosis/problems/readiness-rules.ts';
import { SERVER_ERROR_CODES } from '../../../src/engine/stats/error-stats.ts';
import { STALL_CAUSES } from '../../../src/engine/stats/stalls.ts';
import { infoFields } from '../../../src/tools/tune/server-questions.ts';

const sample = (fields: string) => ({ info: infoFields(fields.replaceAll(' ', '\n')), hotKeys: null, clients: 5 });
const BEFORE =
  'ready:1 mem_clients_normal:50 allocator_allocated:500 maxclients:1000 master_repl_offset:500 allocator_frag_bytes:2e8 allocator_frag_ratio:2 client_recent_max_output_buffer:2e7';
const AFTER = `${BEFORE} mem_clients_normal:0 allocator_frag_bytes:0 client_recent_max_output_buffer:0 process_uptime_usec:1e7 total_commands_processed:5000 cmdstat_get:calls=5000`;
const diagnosisOf = (fields: string) => diagnose(sample(BEFORE), sample(`${AFTER} ${fields}`))!;
const kindsOf = (fields: string) => diagnosisOf(fields).problems.map(({ kind }) => kind);

/** In the fields, `<a|b>` stands for a healthy value `a` and a harmful value `b`. */
const CASES = [
  ...READINESS_RULES.map(({ kind }) => [kind, `not_ready_reasons:<|${kind}>`]),
  ['writes-refused', 'errorstat_OOM:count=<0|100>'],
  ['memory-high', 'maxmemory:100 used_memory:95 maxmemory_policy:<allkeys-lru|noeviction>'],
  ['container-memory-high', 'allocator_allocated:95 container_max_data:<0|100>'],
  [
    'container-memory-high',
    'allocator_allocated:95 container_max_data:100 maxmemory_policy:<allkeys-lru|volatile-lru>',
  ],
  ['connection-churn', 'total_connections_received:800 raft_relayed_commands:<9000|0>'],
  ['machine-memory-high', 'total_system_memory:100 used_memory_rss:<90|91>'],
  ['cache-thrashing', 'evicted_keys:900 keyspace_hits:900 keyspace_misses:<450|451>'],
  ['memory-filling', 'maxmemory_policy:noeviction maxmemory:1000 allocator_allocated:<505|506>'],
  ['memory-filling', 'maxmemory_policy:noeviction allocator_allocated:600 maxmemory:<7000|5000>'],
  ['flushes-repeated', 'cmdstat_flushdb:calls=<1|2>'],
  ['scans-frequent', 'cmdstat_scan:calls=9,usec=<2e6|3e6>'],
  ['errors-frequent', 'errorstat_<BUSYGROUP|NOGROUP>:count=50'],
  ['script-churn', 'evicted_scripts:<99|100>'],
  ['memory-fragmented', 'allocator_frag_bytes:<1e8|2e8>'],
  ['connections-refused', 'rejected_connections:<0|1>'],
  ['clients-high', 'connected_clients:<900|901>'],
  ['connection-churn', 'total_connections_received:800 connected_clients:<800|0>'],
  ['clients-dropped', 'client_output_buffer_limit_disconnections:<0|1>'],
  ['clients-dropped', 'client_query_buffer_limit_disconnections:<0|1>'],
  ['clients-dropped', 'evicted_clients:<0|1>'],
  ['clients-dropped', 'protocol_errors:<0|1>'],
  ['client-buffer-large', 'client_recent_max_output_buffer:<1e7|2e7>'],
  ['client-buffer-large', 'maxmemory:100 mem_clients_normal:<24|25>'],
  ['certificate-expired', 'tls_server_cert_expires_in_seconds:<0|-1>'],
  ['handshakes-failing', 'tls_failed_handshakes:<9|10>'],
  ['transactions-aborted', 'cmdstat_exec:calls=100 watch_conflicts:<99|100>'],
  ['transactions-aborted', 'watch_conflicts:100 cmdstat_exec:calls=<201|200>'],
  ['clients-paused', 'paused_reason:<none|client_pause>'],
  ['transaction-open', 'oldest_multi_ms:<4999|5000>'],
  ['connection-blocked', 'blocked_max_input_buffer:<1023|1024>'],
  ['monitor-active', 'monitor_clients:<0|1>'],
  ['commands-refused', 'errorstat_READONLY:count=<0|100>'],
  ['errors-frequent', 'errorstat_NOSCRIPT:count=<49|50>'],
  ['errors-frequent', 'errorstat_constructor:count=<1|50>'],
  ['stalls', 'stalls_gc:count=1,total_ms=<199|200>'],
  ['slow-commands', 'slow_calls_get:calls=<500|50>,usec=1e6'],
  ['disk-slow', 'disk_slow_causes: <|disk_slow_fsync:Slow.>'],
  ['cpu-throttled', 'cpu_quota_periods:100 cpu_quota_throttled_periods:<24|25>'],
  ['writes-throttled', 'snapshot_throttled_writes:<0|1>'],
  ['writes-throttled', 'repl_lag_holds_writes:<0|1>'],
  ['persistence-failed', 'aof_last_bgrewrite_status:<ok|err>'],
  ['replicas-missing', 'min_slaves_good_slaves:0 <|min_replicas_missing:1>'],
  ['replica-lag', 'master_repl_offset:900 slave0:ip=a,port=1,state=online,offset=<500|499>,lag=0'],
  ['replica-disconnected', 'master_link_status:<up|down>'],
  ['full-syncs-repeated', 'sync_full:2 connected_slaves:<2|1>'],
  ['data-omitted', 'unexpected_error_replies:<0|1>'],
  ['waits-timed-out', 'wait_timeouts:<0|1>'],
  ['replica-written', 'local_writes:<0|1>'],
  ['indexing-failed', 'indexing_failures:<0|1>'],
  ['raft-lag', 'raft_data_age_ms:<1000|1001>'],
  ['raft-member-unreachable', 'raft_member7:host=a,port=1,reachable=<1|0>'],
  ['raft-stale-disk', 'raft_stale_disks:<0|1>'],
  ['raft-elections-repeated', 'raft_region0:term=2 raft_region1:term=<2|3>'],
];

test.each(CASES)('finds %s in %s', (kind, fields) => {
  const [healthy, harmful] = ['$1', '$2'].map((value) => fields.replace(/<(.*)\|(.*)>/, value));
  expect([kindsOf(healthy), kindsOf(harmful)]).toEqual([[], [kind]]);
  expect(JSON.stringify(diagnosisOf(harmful).problems)).not.toMatch(/NaN|undefined/);
});

test('every rule has a case, and the rules use the names of the server', () => {
  expect(new Set(CASES.map(([kind]) => kind))).toEqual(new Set(RULES.map(({ kind }) => kind)));
  expect(Object.keys(STALL_ADVICE)).toEqual(STALL_CAUSES);
  expect(SERVER_ERROR_CODES).toEqual(expect.arrayContaining(Object.keys(REFUSALS)));
});

test('the status is the highest severity, and a server that refuses connections is not told to take more', () => {
  expect(diagnosisOf('')).toMatchObject({ status: 'no-known-problem', checked: expect.arrayContaining(['stalls']) });
  const busy = 'worker0_busy_usec:9e6 used_cpu_user:9 available_cores:8 available_workers:8';
  expect(diagnosisOf(busy).limit?.nextStep).toContain('more connections');
  const refusing = diagnosisOf(`${busy} evicted_scripts:100 rejected_connections:193`);
  expect(refusing.status).toBe('critical');
  expect(JSON.stringify(refusing)).not.toContain('more connections');
});

test('a Raft follower that relays commands is not idle', () => {
  const limitWith = (relayed: number) =>
    diagnosisOf(`available_cores:2 cmdstat_get:calls=0 raft_relayed_commands:${relayed}`).limit?.kind;
  expect([limitWith(0), limitWith(5000)]).toEqual(['idle', 'none']);
});

test.each([999, 1000])('slow calls of PUBLISH are explained only by many patterns: %i', (patterns) => {
  const slow = 'cmdstat_publish:calls=9 slow_calls_publish:calls=9,usec=2e6 stalls_command:count=9,total_ms=2000';
  const { problems } = diagnosisOf(`${slow} pubsub_patterns:${patterns}`);
  expect(problems.map(({ nextStep }) => nextStep.includes('pattern'))).toEqual(Array(2).fill(patterns === 1000));
});
