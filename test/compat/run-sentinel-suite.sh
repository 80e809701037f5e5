#!/usr/bin/env bash
# Runs Redis's own Sentinel tests (`runtest-sentinel` of 7.0): five stock sentinels monitor five Skein servers.
#
#   npm run test:long -- suite-sentinel                 all units
#   npm run test:long -- suite-sentinel --short      the units that .ci/full runs
#   npm run test:long -- suite-sentinel 05-manual    some units
#
# The last line is "N passed, N adapted, N failed, N skipped". The setup steps of each unit, "(init) …", count only if they fail.
# copy-suite.sh describes more options. SUITE_BASEPORT: the first port. SUITE_LOG=directory keeps the logs of all servers.
set -euo pipefail
cd "$(dirname "${BASH_SOURCE[0]}")/../.."
# 05-manual is omitted, because it requests a failover without waiting until the sentinel has had a reply from a replica.
SHORT=(00-base 01-conf-update 08-hostname-conf 10-replica-priority)

suite=sentinel
source test/compat/instance-suite.sh
copy_suite
program redis-server "$server \"\$@\""
program redis-sentinel 'redis-server "$@" --sentinel'

base=${SUITE_BASEPORT:-27200}
set_variable instances.tcl sentinel_base_port "$base"
set_variable instances.tcl redis_base_port $((base + 45))
set_variable instances.tcl redis_port_count 45

units=("$@")
[[ ${1:-} != --short ]] || units=("${SHORT[@]}")
run_units "${units[@]}"
report
