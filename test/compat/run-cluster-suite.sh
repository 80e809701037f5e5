#!/usr/bin/env bash
# Runs Redis's own cluster tests (`runtest-cluster` of 7.0), with 20 Skein servers as the nodes.
#
#   npm run test:long -- suite-cluster                     all units
#   npm run test:long -- suite-cluster --mixed          every second node is stock Redis; the first node, which most units kill, is Skein
#   npm run test:long -- suite-cluster --mixed=stock    the same, but the first node is stock Redis
#   npm run test:long -- suite-cluster --short          the units that .ci/full runs, with 10 nodes; also after --mixed
#   npm run test:long -- suite-cluster 02-failover      some units
#
# The last line is "N passed, N adapted, N failed, N skipped". A test in a loop counts each time. SKIPS.md lists the skipped tests.
# copy-suite.sh describes more options. SUITE_BASEPORT: the first port. SUITE_LOG=directory keeps the logs of all servers.
# SUITE_NODES: fewer nodes; most units need 10, some all 20. SUITE_WORKERS: workers per Skein node; units 05, 06 and 10 need 1, because DEBUG SLEEP must stop the node.
set -euo pipefail
cd "$(dirname "${BASH_SOURCE[0]}")/../.."
SHORT=(00-base 02-failover 09-pubsub 18-info 19-cluster-nodes 23-multiple 26-pubsubshard)

suite=cluster
source test/compat/instance-suite.sh
stock=none
case ${1:-} in
  --mixed) stock='*[13579]/*' && shift ;;
  --mixed=stock) stock='*[02468]/*' && shift ;;
esac
units=("$@")
nodes=${SUITE_NODES:-20}
[[ ${1:-} != --short ]] || units=("${SHORT[@]}") nodes=10

# The units that Redis has disabled run only if they are named on the command line.
copy_suite ${units:+unstable-units}
set_variable instances.tcl redis_base_port "${SUITE_BASEPORT:-17300}"
set_variable instances.tcl redis_port_count 45
set_variable cluster/run.tcl instances_count "$nodes"

own_settings="--workers ${SUITE_WORKERS:-1} --shards 4 ${SUITE_ROUTING:+--connection-routing $SUITE_ROUTING}"
[[ $kind == skein ]] || own_settings=
program tested "$server \"\$@\" $own_settings"
program stock 'redis-server "$@"'
# The first argument is redis_<number>/redis.conf.
program redis-server "\"$work/src/\$(case \$1 in ($stock) echo stock ;; (*) echo tested ;; esac)\" \"\$@\""

run_units "${units[@]}"
report
