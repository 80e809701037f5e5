/**
 * All changes that the runners make to their copy of Redis's suites, each with its reason. edit-suite.ts applies them.
 */

export interface SuiteEdit {
  /** A pattern of paths in the suite's directory `tests`. */
  readonly files: string;
  /** Only the text from the first match of this pattern on is searched. */
  readonly after?: RegExp;
  /**
   * Every match is replaced, or only the first one behind `after`. `^` and `$` match at lines. It is an error if
   * nothing matches.
   */
  readonly find: string | RegExp;
  /** `$&` and `$1` work as in `String.replace`. */
  readonly replace: string;
  /**
   * Is set if an assertion changes or goes, or the commands and data change that it is about. The test then counts as
   * adapted, not as passed. `true` names the test around each match, a pattern matches the first lines of the tests,
   * and with `'itself'` the new code calls `adapted` when it deviates. Stock Redis runs without these edits.
   */
  readonly adapts?: true | RegExp | 'itself';
}

const tcl = String.raw;
const waitFor = (condition: string, failure: string, tries = '100 100'): string =>
  `wait_for_condition ${tries} {${condition}} else {fail "${failure}"}`;
const REPLICATION = 'integration/replication.tcl';

/** Skein answers as later versions of Redis or Valkey do. */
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
  // 7.2 has other words in the errors of users, has `sanitize-payload` in each description, and keeps rules that have
  // no effect.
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
  // As in Redis 8, ACL LOAD closes only the connections of users that are gone.
  { files: 'unit/acl.tcl', find: /^ {8}catch \{r ACL LIST\} e\n.*\n/, replace: '', adapts: true },
  // XINFO STREAM has the six fields of Redis 8.6 as well.
  {
    files: 'unit/type/stream-cgroups.tcl',
    find: /(assert_equal \[llength \$reply\]) 18$/,
    replace: '$1 30',
    adapts: true,
  },
  // As in Valkey, BITCOUNT takes a start without an end.
  { files: 'unit/bitops.tcl', find: '{r bitcount s 0}', replace: '{r bitcount s 0 1 bit more}', adapts: true },
];

/** docs/guide/differences.md explains these. */
const DIFFERENCES: SuiteEdit[] = [
  // Skein puts a line into the manifest that stops Redis from starting with old data. It stops redis-check-aof, too.
  {
    files: 'integration/aof.tcl',
    find: /^.*exec src.redis-check-aof .*aof_manifest_file/,
    replace: 'exec sed -i /^SKEIN:/d $aof_manifest_file\n$&',
    adapts: true,
  },
  // Skein refuses a damaged payload and lives on. It has neither the words of Redis's log nor its failed assertions.
  {
    files: 'integration/corrupt-dump.tcl',
    find: /^.*(verify_log_message|"ASSERTION FAILED"|"listpack with dup elements").*\n/,
    replace: '',
    adapts: true,
  },
  // The record of RESTORE always replaces.
  {
    files: 'unit/expire.tcl',
    find: /(\{restore foo[67] \* \{\*\}) absttl\}/i,
    replace: '$1 REPLACE ABSTTL}',
    adapts: true,
  },
  // XREADGROUP also records the consumer and the counter.
  {
    files: 'unit/multi.tcl',
    find: /(\{xgroup CREATE \*\}\s+\{multi\})(\s+\{xclaim \*\})+/,
    replace: '$1 {xgroup CREATECONSUMER *} {xclaim *} {xclaim *} {xgroup SETID *} {xclaim *} {xgroup SETID *}',
    adapts: true,
  },
  // The journal has all commands of a script.
  { files: 'unit/scripting.tcl', find: 'a b c d] eq {1 {} 3 4}', replace: 'a b c d] eq {1 2 3 4}', adapts: true },
  // A move between lists is one record only if both are in one shard.
  { files: REPLICATION, find: /(brpoplpush|blmove) ([ac]) ([bd]) /, replace: '$1 $2 $3{$2} ', adapts: true },
  // A thread writes snapshots, not a child process. The snapshot of a synchronization is not kept, so it ends with its
  // last replica.
  { files: REPLICATION, find: ', killing fork child', replace: '', adapts: true },
  {
    files: REPLICATION,
    find: /^ *# If have save parameters[\s\S]*?catch \{\$master shutdown nosave\}\n/,
    replace: '',
    adapts: true,
  },
  // A replica stops at a command of its master that fails, unless replica-ignore-apply-errors is set.
  {
    files: 'integration/replication-4.tcl',
    find: '$replica config set propagation-error-behavior ignore',
    replace: '$& replica-ignore-apply-errors yes',
    adapts: /^ *test \{Data divergence .*/,
  },
  // A client has no input buffer between its commands. In Redis it has 16 KiB at first.
  { files: 'unit/querybuf.tcl', find: '$orig_test_client_qbuf >= 16384 && ', replace: '', adapts: true },
  // Workers free flushed scripts and measure the rest once a second.
  {
    files: 'unit/scripting.tcl',
    find: /^ {8}assert \{(\[s used_memory_lua\] < 1024\*100)\}$/,
    replace: waitFor('$1', 'used_memory_lua stays high'),
    adapts: true,
  },
  // With maxmemory, twenty clients that do not read hold one reply of 100 KB each. These 2 MB must exceed the limits.
  {
    files: 'unit/maxmemory.tcl',
    find: /maxmemory 11mb([\s\S]*?)maxmemory-clients 3mb/,
    replace: 'maxmemory 6400kb$1maxmemory-clients 1mb',
    adapts: /^ *test "eviction due to .*/,
  },
  // The kernel may keep 36 MB for a stopped replica (tcp_rmem and tcp_wmem), so the test must write more than that.
  {
    files: 'unit/maxmemory.tcl',
    find: 'induce eviction" 100000 100 ',
    replace: 'induce eviction" 100000 450 ',
    adapts: /^ *test "\$test_name" .*/,
  },
  // There is no debugger of scripts. A block that switches it on outside of any test goes on without it.
  { files: 'unit/scripting.tcl', find: /^ {4}r script debug sync$/, replace: '    r ping' },
];

/** DEBUG SLEEP stops only one worker, so these tests silence a server in another way. */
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
  // Another worker serves PSYNC while EXEC runs, so a replica that is not stopped can be back before the backlog
  // overflows.
  {
    files: REPLICATION,
    after: /# force the replica to try another full sync/,
    find: /\$master multi[\s\S]*?\$master exec/,
    replace: `exec kill -SIGSTOP [srv -1 pid]; $&; ${waitFor('[s 0 connected_slaves] == 0', 'not killed', '100 10')}; exec kill -SIGCONT [srv -1 pid]`,
  },
  // CLIENT KILL closes the link to the master only after the transaction, which sleeps here. So the link is cut before
  // it.
  {
    files: 'cluster/tests/06-*.tcl',
    find: /R 5 multi(\s+)R 5 client kill .*([\s\S]*?)R 0 CLIENT PAUSE 60000/,
    replace: 'R 0 CLIENT PAUSE 60000; R 5 client kill 127.0.0.1:$port0; R 5 multi$1R 5 select 0$2',
  },
];

/** Other threads act a moment after a reply, so the tests wait for them. */
const OTHER_THREADS: SuiteEdit[] = [
  // DEBUG SLEEP stops one worker, so a PONG from another worker does not show that the pipeline has run.
  {
    files: 'unit/obuf-limits.tcl',
    after: /No response for multi commands in pipeline/,
    find: 'assert_equal "PONG" [r ping]',
    replace: `$&; ${waitFor('![string match *name=multicommands* [r client list]]', 'the client was not closed')}`,
  },
  // CLIENT KILL answers before another worker has closed the connection and freed its buffer.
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
  // The write that must come before FAILOVER has another worker, so its reply is awaited. The replicas notice the lost
  // link a moment later.
  {
    files: 'integration/failover.tcl',
    after: /test \{failover aborts if target rejects sync request\}/,
    find: /(\$rd SET FOO BAR)([\s\S]*?)\[\$rd read\]([\s\S]*?)# We need to make sure the nodes actually sync back up/,
    replace: `$1; set written [$rd read]$2$written$3${waitFor('[s 0 sync_partial_ok] + [s 0 sync_full] >= $initial_psyncs + $initial_syncs + 2', 'no syncs')}`,
  },
  // Another thread writes the log.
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
  // Another worker may not have seen yet that the subscribers of the test before have gone, and PUBLISH would count
  // them.
  {
    files: 'unit/pubsub{,shard}.tcl',
    find: /^ {4}test .*(SUBSCRIBE|NUMPAT|PubSub|PUBSUB).* \{$/,
    replace: `$&\n${waitFor('[r pubsub channels] eq {} && [r pubsub shardchannels] eq {} && [r pubsub numpat] == 0', 'old subscribers stay', '500 10')}`,
  },
  // One thread takes SIGSTOP for all. On a busy machine the others go on serving until that thread gets a core.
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

/** The suites count on a machine that has nothing else to do. */
const BUSY_MACHINES: SuiteEdit[] = [
  // Half a second is too short. The save that the test must not wait for takes two.
  {
    files: 'unit/shutdown.tcl',
    after: /Temp rdb will be deleted in signal handle/,
    find: /wait_for_condition 50 10([\s\S]*?)wait_for_condition 50 10/,
    replace: 'wait_for_condition 120 10$1wait_for_condition 120 10',
  },
  // After a busy port the suite empties the log, but would wait forever for more "Ready" lines than the log had before.
  { files: 'support/server.tcl', find: /^ *close \[open \$stdout "w"\]$/, replace: '$&; set previous_ready_count 0' },
  // A start can take more than five seconds.
  { files: 'instances.tcl', find: /(server_is_up .* \$port) 100\]/, replace: '$1 900]' },
  // Even an empty snapshot can take a replica over a second to load. Commands then get LOADING, so they are sent again.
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
  // The writers may not fill even the smallest backlog in the half second for which the replica is away.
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

/** What the runners need to count tests. */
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
  // The steps that prepare each unit count only if they fail.
  { files: 'cluster/tests/includes/init-tests.tcl', find: /^test "(\(init\) )?/, replace: 'test "(init) ' },
  // The sentinels also watch a master that does not exist. They must not look for it on another machine.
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

/** The edits that a runner asks for by name. */
export const OPTIONAL_EDITS: Readonly<Record<string, readonly SuiteEdit[]>> = {
  // The longest random loops get a fifth of their iterations.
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
  // The units of a single server need no cluster bus over TLS.
  tls: [{ files: 'support/server.tcl', find: 'dict set config "tls-cluster" "yes"', replace: '' }],
  // Redis has switched two units off, because they are not stable with Redis itself.
  'unstable-units': [{ files: 'cluster/tests/2[01]-*.tcl', find: /^if \{false\} \{/, replace: 'if {true} {' }],
};
