#!/usr/bin/env bash
# Redis's own tests of the cluster (`runtest-cluster` of 7.0), with 20 Skeins as the nodes.
#
#   npm run test:long -- suite-cluster                     all units
#   npm run test:long -- suite-cluster --mixed          every second node is stock Redis; the first one, which most units kill, is a Skein
#   npm run test:long -- suite-cluster --mixed=stock    the same, and the first one is stock
#   npm run test:long -- suite-cluster --short          the units that CI runs, with 10 nodes; also after --mixed
#   npm run test:long -- suite-cluster 02-failover      some units
#
# The last line is "N passed, N failed, N skipped". A test in a loop counts each time. SKIPS.md has what is left out.
# REDIS_SUITE, SERVER_UNDER_TEST and SUITE_BASEPORT are as in run-redis-suite.sh. SUITE_LOG=directory keeps the logs of all servers.
# SUITE_NODES: fewer nodes; most units need 10, some all 20. SUITE_WORKERS: workers of each Skein; 05, 06 and 10 need 1, because DEBUG SLEEP must stop the node.
set -euo pipefail
cd "$(dirname "${BASH_SOURCE[0]}")/../.."
SHORT=(00-base 02-failover 09-pubsub 18-info 19-cluster-nodes 23-multiple 26-pubsubshard)

suite=cluster
source test/compat/instance-suite.sh
tests=$work/tests/cluster/tests
set_variable redis_base_port "${SUITE_BASEPORT:-17300}"
set_variable redis_port_count 45

stock=none
case ${1:-} in
  --mixed) stock='*[13579]/*' && shift ;;
  --mixed=stock) stock='*[02468]/*' && shift ;;
esac
own_settings="--workers ${SUITE_WORKERS:-1} --shards 4 --connection-routing even"
[[ $server != *redis-server ]] || own_settings=
program tested "$server \"\$@\" $own_settings"
program stock 'redis-server "$@"'
# the first argument is redis_<number>/redis.conf
program redis-server "\"$work/src/\$(case \$1 in ($stock) echo stock ;; (*) echo tested ;; esac)\" \"\$@\""

units=("$@")
nodes=${SUITE_NODES:-20}
[[ ${1:-} != --short ]] || units=("${SHORT[@]}") nodes=10
sed -i "s/^set ::instances_count 20/set ::instances_count $nodes/" "$work/tests/cluster/run.tcl"
sed -i -E 's/^test "(\(init\) )?/test "(init) /' "$tests/includes/init-tests.tcl"

sed -n 's/^- in runtest-cluster, `\(.*\)`: .*/\1/p' test/compat/SKIPS.md >"$work/skips"
sed -i "s|^proc test {descr code} {|&\n    if {\$descr in [split [exec cat $work/skips] \\\\n]} {return [puts \"\$descr: SKIPPED\"]}|" "$work/tests/instances.tcl"
# On a busy machine a start can take more than five seconds.
sed -i 's/\(server_is_up .* \$port\) 100\]/\1 900]/' "$work/tests/instances.tcl"
# There, a replica can also take over a second to load an empty snapshot, and answers LOADING meanwhile. The reset is then sent again.
sed -i -e 's/^        R \$id MULTI$/        while {[catch {R $id MULTI/' \
  -e 's/^        R \$id EXEC$/        R $id EXEC} e]} {if {![string match *LOADING* $e]} {error $e}; catch {R $id DISCARD}; after 50}/' \
  "$tests/includes/init-tests.tcl"
# These tests use a replica without waiting for its first synchronization.
in_sync='wait_for_condition 1000 50 {[RI 1 master_link_status] eq {up}} else {fail "no sync"}'
sed -i "s/^ *\(.primary SET a 1\|set replica_digest \)/$in_sync; &/" "$tests"/{16,22}-*.tcl
# CLIENT KILL answers before the connection is closed.
sed -i 's/assert \({\[s $master_id connected_slaves\] == 0}\)/wait_for_condition 100 50 \1 else {fail "still connected"}/' "$tests"/22-*.tcl
# CLIENT KILL closes the link to the master only after the transaction, which sleeps here. So the link is cut before it.
sed -i -e '/R 0 CLIENT PAUSE/d' -e 's/R 5 client kill .*/R 5 select 0/' \
  -e 's/R 5 multi/R 0 CLIENT PAUSE 60000; R 5 client kill 127.0.0.1:$port0; &/' "$tests"/06-*.tcl
# Redis has switched two units off, because they are not stable with Redis itself. They run if they are named.
[[ ${#units[@]} == 0 ]] || sed -i 's/^if {false} {/if {true} {/' "$tests"/2[01]-*.tcl

run_units "${units[@]}"
report
