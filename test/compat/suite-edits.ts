/**
 * All changes that the runners make to their copy of Redis's suites, each with its reason. edit-suite.ts applies them.
 */

export interface SuiteEdit {
  /** A glob pattern, relative to the suite's `tests` directory. */
  readonly files: string;
  /** Only the text from the first match of this pattern on is searched. */
  readonly after?: RegExp;
  /**
   * The text to replace. Every match is replaced, or only the first match if `after` is set. `^` and `$` match at line
   * boundaries. It is an error if nothing matches.
   */
  readonly find: string | RegExp;
  /** `$&` and `$1` work as in `String.replace`. */
  readonly replace: string;
  /**
   * Set if the edit changes or removes an assertion, or changes the commands or data that an assertion checks. The test
   * then counts as adapted, not as passed. `true` marks the test that encloses each match, and a pattern marks the
   * tests whose first line it matches. With `'itself'`, the inserted code calls `adapted` whenever it deviates from the
   * original. These edits are not applied when the suite runs against stock Redis.
   */
  readonly adapts?: true | RegExp | 'itself';
}

const tcl = String.raw;
const waitFor = (condition: string, failure: string, tries = '100 100'): string =>
  `wait_for_condition ${tries} {${condition}} else {fail "${failure}"}`;
const REPLICATION = 'integration/replication.tcl';

/** Edits for cases in which Skein replies as later versions of Redis or Valkey do. */
const NEWER_BEHAVIOUR: SuiteEdit[] = [
  // Since 7.2 small lists and sets are listpacks.
  {
    files: 'support/test.tcl',
    after: /^proc assert_encoding/,
    find: /^ {4}assert_match /,
    replace:
      '    if {$val eq {listpack} && $enc in {quicklist hashtable} && [r type $key] in {list set}} {adapted; return}\n$&',
    adapts: 'itself',
  },
  // Redis 7.2 words its ACL errors differently, includes `sanitize-payload` in each user description, and keeps rules
  // that have no effect.
  { files: 'unit/acl*.tcl', find: /\*NOPERM\*(channel|key)s\*/, replace: '*NOPERM*$1*', adapts: true },
  {
    files: 'unit/acl*.tcl',
    find: /"This user has no permissions to (.*)" *\[r ACL DRYRUN ([a-z-]*) /,
    replace: '"User $2 has no permissions to $1" [r ACL DRYRUN $2 ',
    adapts: true,
  },
  { files: 'unit/acl.tcl', find: '{user hpuser on nopass', replace: '$& sanitize-payload', adapts: true },
  {
    files: 'unit/acl.tcl',
    after: /setuser bob \+@all \+client\|id/,
    find: 'assert_equal {+@all}',
    replace: 'assert_equal {+@all +client|id}',
    adapts: true,
  },
  // As in Redis 8, ACL LOAD closes only the connections of users that no longer exist.
  { files: 'unit/acl.tcl', find: /^ {8}catch \{r ACL LIST\} e\n.*\n/, replace: '', adapts: true },
  // XINFO STREAM also reports the six fields added by Redis 8.6.
  {
    files: 'unit/type/stream-cgroups.tcl',
    find: /(assert_equal \[llength \$reply\]) 18$/,
    replace: '$1 30',
    adapts: true,
  },
  // As in Valkey, BITCOUNT accepts a start offset without an end offset.
  { files: 'unit/bitops.tcl', find: '{r bitcount s 0}', replace: '{r bitcount s 0 1 bit more}', adapts: true },
];

/** Edits for intended differences from Redis, which docs/guide/differences.md explains. */
const DIFFERENCES: SuiteEdit[] = [
  // The base of a rewritten AOF is always an RDB file, so CONFIG SET refuses the other format.
  { files: 'unit/other.tcl', find: 'r config set aof-use-rdb-preamble no', replace: '', adapts: true },
  { files: 'unit/aofrw.tcl', find: 'r config set aof-use-rdb-preamble $rdbpre', replace: 'catch {$&}' },
  // Skein adds a guard line to the manifest that stops Redis from starting with stale data. The line also stops
  // redis-check-aof, so the test removes it first.
  {
    files: 'integration/aof.tcl',
    find: /^.*exec src.redis-check-aof .*aof_manifest_file/,
    replace: 'exec sed -i /^SKEIN:/d $aof_manifest_file\n$&',
    adapts: true,
  },
  // Skein rejects a corrupt payload and keeps running. It produces neither Redis's log messages nor its assertion
  // failures.
  {
    files: 'integration/corrupt-dump.tcl',
    find: /^.*(verify_log_message|"ASSERTION FAILED"|"listpack with dup elements").*\n/,
    replace: '',
    adapts: true,
  },
  // RESTORE is always propagated with the REPLACE option.
  {
    files: 'unit/expire.tcl',
    find: /(\{restore foo[67] \* \{\*\}) absttl\}/i,
    replace: '$1 REPLACE ABSTTL}',
    adapts: true,
  },
  // XREADGROUP also propagates the creation of the consumer and the group's read counter.
  {
    files: 'unit/multi.tcl',
    find: /(\{xgroup CREATE \*\}\s+\{multi\})(\s+\{xclaim \*\})+/,
    replace: '$1 {xgroup CREATECONSUMER *} {xclaim *} {xclaim *} {xgroup SETID *} {xclaim *} {xgroup SETID *}',
    adapts: true,
  },
  // A move between lists is propagated as one command only if both keys are in the same shard, so add a hash tag.
  { files: REPLICATION, find: /(brpoplpush|blmove) ([ac]) ([bd]) /, replace: '$1 $2 $3{$2} ', adapts: true },
  // Snapshots are written by a thread, not by a child process. The snapshot for a full synchronization is not kept, so
  // it is aborted when its last replica disconnects.
  { files: REPLICATION, find: ', killing fork child', replace: '', adapts: true },
  {
    files: REPLICATION,
    find: /^ *# If have save parameters[\s\S]*?catch \{\$master shutdown nosave\}\n/,
    replace: '',
    adapts: true,
  },
  // A replica stops applying the replication stream when a command fails, unless replica-ignore-apply-errors is set.
  {
    files: 'integration/replication-4.tcl',
    find: '$replica config set propagation-error-behavior ignore',
    replace: '$& replica-ignore-apply-errors yes',
    adapts: /^ *test \{Data divergence .*/,
  },
  // A client has no query buffer between commands, whereas Redis initially allocates 16 KiB.
  { files: 'unit/querybuf.tcl', find: '$orig_test_client_qbuf >= 16384 && ', replace: '', adapts: true },
  // Workers free flushed scripts and measure the remaining script memory once per second, so wait for the value to
  // drop.
  {
    files: 'unit/scripting.tcl',
    find: /^ {8}assert \{(\[s used_memory_lua\] < 1024\*100)\}$/,
    replace: waitFor('$1', 'used_memory_lua stays high'),
    adapts: true,
  },
  // With maxmemory set, twenty clients that do not read each buffer one reply of 100 KB. Lower the limits so that these
  // 2 MB exceed them.
  {
    files: 'unit/maxmemory.tcl',
    find: /maxmemory 11mb([\s\S]*?)maxmemory-clients 3mb/,
    replace: 'maxmemory 6400kb$1maxmemory-clients 1mb',
    adapts: /^ *test "eviction due to .*/,
  },
  // The kernel may buffer 36 MB for a stopped replica (tcp_rmem and tcp_wmem), so the test must write more than that.
  {
    files: 'unit/maxmemory.tcl',
    find: 'induce eviction" 100000 100 ',
    replace: 'induce eviction" 100000 450 ',
    adapts: /^ *test "\$test_name" .*/,
  },
  // Skein has no script debugger. This block enables the debugger outside any test, and now continues without it.
  { files: 'unit/scripting.tcl', find: /^ {4}r script debug sync$/, replace: '    r ping' },
];

/** DEBUG SLEEP stops only one worker, so these tests need another method to make a server unresponsive. */
const SILENT_SERVERS: SuiteEdit[] = [
  { files: 'unit/dump.tcl', find: '$rd debug sleep 1.0 ;', replace: '$second client pause 10000 write ;' },
  {
    files: REPLICATION,
    find: /^ {8}\$master debug sleep 10$/,
    replace: 'exec kill -SIGSTOP [srv 0 pid]; after 10000; exec kill -SIGCONT [srv 0 pid]',
  },
  {
    files: 'integration/replication-psync.tcl',
    find: /\$slave multi[\s\S]*?\$slave exec/,
    replace:
      'exec kill -SIGSTOP [srv 0 pid]; $master client kill type replica; after [expr {int($delay*1000)}]; exec kill -SIGCONT [srv 0 pid]',
  },
  // Another worker serves PSYNC while EXEC runs, so a running replica could reconnect before the backlog overflows.
  // Stop the replica for that time.
  {
    files: REPLICATION,
    after: /# force the replica to try another full sync/,
    find: /\$master multi[\s\S]*?\$master exec/,
    replace: `exec kill -SIGSTOP [srv -1 pid]; $&; ${waitFor('[s 0 connected_slaves] == 0', 'not killed', '100 10')}; exec kill -SIGCONT [srv -1 pid]`,
  },
  // CLIENT KILL closes the link to the master only after the transaction, which sleeps in this test. So close the link
  // before the transaction starts.
  {
    files: 'cluster/tests/06-*.tcl',
    find: /R 5 multi(\s+)R 5 client kill .*([\s\S]*?)R 0 CLIENT PAUSE 60000/,
    replace: 'R 0 CLIENT PAUSE 60000; R 5 client kill 127.0.0.1:$port0; R 5 multi$1R 5 select 0$2',
  },
];

/** Edits that wait for effects which another thread applies shortly after the reply. */
const OTHER_THREADS: SuiteEdit[] = [
  // DEBUG SLEEP stops one worker, so a PONG from another worker does not show that the pipeline has run.
  {
    files: 'unit/obuf-limits.tcl',
    after: /No response for multi commands in pipeline/,
    find: 'assert_equal "PONG" [r ping]',
    replace: `$&; ${waitFor('![string match *name=multicommands* [r client list]]', 'the client was not closed')}`,
  },
  // CLIENT KILL replies before another worker has closed the connection and freed its buffer.
  {
    files: REPLICATION,
    after: /^# Diskless load swapdb when async_loading/,
    find: '# Let replica finish sync with master',
    replace: waitFor('[s 0 sync_full] == 2', 'no second sync'),
  },
  {
    files: 'unit/maxmemory.tcl',
    find: /\$master client kill type slave$/,
    replace: `$&; ${waitFor('[s -1 mem_clients_slaves] == 0', 'its buffer stays', '500 10')}`,
  },
  {
    files: 'cluster/tests/22-*.tcl',
    find: /assert \{(\[s \$master_id connected_slaves\] == 0)\}/,
    replace: waitFor('$1', 'still connected', '100 50'),
    adapts: true,
  },
  // The write that must precede FAILOVER runs on another worker, so wait for its reply. Also wait for the
  // resynchronization, because the replicas detect the lost link slightly later.
  {
    files: 'integration/failover.tcl',
    after: /test \{failover aborts if target rejects sync request\}/,
    find: /(\$rd SET FOO BAR)([\s\S]*?)\[\$rd read\]([\s\S]*?)# We need to make sure the nodes actually sync back up/,
    replace: `$1; set written [$rd read]$2$written$3${waitFor('[s 0 sync_partial_ok] + [s 0 sync_full] >= $initial_psyncs + $initial_syncs + 2', 'no syncs')}`,
  },
  // The log is written asynchronously by another thread, so wait for the message.
  {
    files: 'support/util.tcl',
    find: /^proc verify_log_message .*/,
    replace: '$&\n    catch {wait_for_log_messages $srv_idx [list $pattern] $from_line 100 20}',
  },
  {
    files: REPLICATION,
    find: /r psync replicationid offset_str.*/,
    replace: '$&; verify_log_message 0 "*wrong offset*" 0',
  },
  // Another worker may not have processed the disconnection of the previous test's subscribers yet, and PUBLISH would
  // count them.
  {
    files: 'unit/pubsub{,shard}.tcl',
    find: /^ {4}test .*(SUBSCRIBE|NUMPAT|PubSub|PUBSUB).* \{$/,
    replace: `$&\n${waitFor('[r pubsub channels] eq {} && [r pubsub shardchannels] eq {} && [r pubsub numpat] == 0', 'old subscribers stay', '500 10')}`,
  },
  // One thread handles SIGSTOP for the whole process. On a busy machine the other threads keep serving until that
  // thread is scheduled, so wait until the process is stopped.
  { files: '**/*.tcl', find: 'exec kill -SIGSTOP', replace: 'stop_process' },
  {
    files: 'support/util.tcl',
    find: /^proc randstring /,
    replace: tcl`proc stop_process pid {
    exec kill -SIGSTOP $pid
    for {set tries 0} {$tries < 30000} {incr tries} {
        set file [open /proc/$pid/stat]
        set state [read $file]
        close $file
        if {[string match {*) T *} $state]} return
        after 1
    }
    error "process $pid does not stop"
}
$&`,
  },
];

/** The suites assume an otherwise idle machine. These edits make them tolerate a busy machine. */
const BUSY_MACHINES: SuiteEdit[] = [
  // Half a second is too short a timeout. The new timeout is still below the two seconds of the save that the shutdown
  // must not wait for.
  {
    files: 'unit/shutdown.tcl',
    after: /Temp rdb will be deleted in signal handle/,
    find: /wait_for_condition 50 10([\s\S]*?)wait_for_condition 50 10/,
    replace: 'wait_for_condition 120 10$1wait_for_condition 120 10',
  },
  // After a port conflict the suite truncates the log, but would then wait forever for more "Ready" lines than the log
  // contained before.
  { files: 'support/server.tcl', find: /^ *close \[open \$stdout "w"\]$/, replace: '$&; set previous_ready_count 0' },
  // Server startup can take more than five seconds.
  { files: 'instances.tcl', find: /(server_is_up .* \$port) 100\]/, replace: '$1 900]' },
  // A replica can take over a second to load even an empty snapshot. Commands fail with LOADING during that time, so
  // retry them.
  {
    files: 'sentinel/run.tcl',
    find: /^source \.\.\/instances\.tcl$/,
    replace: tcl`$&
rename R R_once
proc R {n args} {
    while {[set failed [catch {R_once $n {*}$args} reply]] && [string match LOADING* $reply]} {after 50}
    return -code $failed $reply
}`,
  },
  {
    files: 'cluster/tests/includes/init-tests.tcl',
    find: /R \$id MULTI[\s\S]*?R \$id EXEC/,
    replace: 'while {[catch {$&} e]} {if {![string match *LOADING* $e]} {error $e}; catch {R $id DISCARD}; after 50}',
  },
  // The writers may not fill even the smallest backlog during the half second in which the replica is disconnected, so
  // wait for the overflow.
  {
    files: 'integration/replication-psync.tcl',
    find: 'after [expr {int($delay*1000)}];',
    replace: `set lost [s -1 master_repl_offset]; $& if {$backlog_size == 100} {catch {${waitFor('[s -1 repl_backlog_first_byte_offset] > $lost', 'no overflow')}}};`,
  },
  // These tests use a replica without waiting for its first synchronization.
  {
    files: 'cluster/tests/{16,22}-*.tcl',
    find: /\$primary SET a 1|set replica_digest /,
    replace: `${waitFor('[RI 1 master_link_status] eq {up}', 'no sync', '1000 50')}; $&`,
  },
];

/** Edits that let the runner scripts skip tests and count results. */
const RUNNERS: SuiteEdit[] = [
  {
    files: 'support/util.tcl',
    find: /^proc randstring /,
    replace: tcl`proc adapted {} {set ::adapted($::cur_test) 1}
proc outcome {} {expr {[info exists ::adapted($::cur_test)] ? " (adapted)" : ""}}
$&`,
  },
  { files: 'support/test.tcl', find: 'test_server_fd ok $name', replace: '$&[outcome]' },
  {
    files: 'instances.tcl',
    find: /^proc test \{descr code\} \{/,
    replace: tcl`$&
    set ::cur_test $descr
    if {$descr in [split $::env(SUITE_SKIPS) \n]} {return [puts "$descr: SKIPPED"]}`,
  },
  { files: 'instances.tcl', find: 'puts [colorstr green OK]', replace: 'puts [colorstr green OK][outcome]' },
  // Prefix the setup steps of each unit with "(init)", so that they are counted only if they fail.
  { files: 'cluster/tests/includes/init-tests.tcl', find: /^test "(\(init\) )?/, replace: 'test "(init) ' },
  // The sentinels also monitor a master that does not exist. Use a loopback address, so that they do not connect to
  // another machine.
  { files: 'sentinel/tests/includes/sentinel.conf', find: ' 10.0.0.1 30000 ', replace: ' 127.0.0.1 1 ' },
];

export const EDITS: readonly SuiteEdit[] = [
  ...NEWER_BEHAVIOUR,
  ...DIFFERENCES,
  ...SILENT_SERVERS,
  ...OTHER_THREADS,
  ...BUSY_MACHINES,
  ...RUNNERS,
];

/** Edits that are applied only if a runner requests them by name. */
export const OPTIONAL_EDITS: Readonly<Record<string, readonly SuiteEdit[]>> = {
  // Reduces the longest randomized loops to a fifth of their iterations.
  'short-loops': [
    { files: 'unit/hyperloglog.tcl', after: /test \{Fuzzing dense/, find: '< 1000}', replace: '< 200}' },
    {
      files: 'unit/hyperloglog.tcl',
      find: /(?<=cardinality of union #.*(?:\n.*){0,3})< 10000\}/,
      replace: '< 2000}',
      adapts: true,
    },
    { files: 'unit/type/list-3.tcl', find: /set cycles 1000$/, replace: 'set cycles 200' },
    { files: 'unit/type/list-3.tcl', find: 'set iterations 10}', replace: 'set iterations 2}' },
    { files: 'unit/type/list-3.tcl', find: '{$j < 200}', replace: '{$j < 40}' },
    { files: 'integration/corrupt-dump-fuzzer.tcl', find: 'set min_duration 10 ;', replace: 'set min_duration 2 ;' },
    { files: 'unit/aofrw.tcl', find: /after 3000$/, replace: 'after 600' },
    { files: 'unit/aofrw.tcl', find: /after 1000$/, replace: 'after 200' },
  ],
  // The standalone units do not need TLS on the cluster bus.
  tls: [{ files: 'support/server.tcl', find: 'dict set config "tls-cluster" "yes"', replace: '' }],
  // Enables two units that Redis has disabled because they are flaky even against Redis.
  'unstable-units': [{ files: 'cluster/tests/2[01]-*.tcl', find: /^if \{false\} \{/, replace: 'if {true} {' }],
};
