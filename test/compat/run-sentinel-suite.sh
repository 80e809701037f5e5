#!/usr/bin/env bash
# Redis's own tests of Sentinel (`runtest-sentinel` of 7.0): five stock sentinels watch five Skeins.
#
#   npm run test:long -- suite-sentinel                 all units
#   npm run test:long -- suite-sentinel --short      the units that CI runs
#   npm run test:long -- suite-sentinel 05-manual    some units
#
# The last line is "N passed, N failed, N skipped". The steps that prepare each unit, "(init) …", count only if they fail.
# REDIS_SUITE, SERVER_UNDER_TEST and SUITE_BASEPORT are as in run-redis-suite.sh. SUITE_LOG=directory keeps the logs of all servers.
set -euo pipefail
cd "$(dirname "${BASH_SOURCE[0]}")/../.."
# Not 05-manual: it asks for a failover without waiting until the sentinel has heard from a replica.
SHORT=(00-base 01-conf-update 08-hostname-conf 10-replica-priority)

suite=sentinel
source test/compat/instance-suite.sh
program redis-server "$server \"\$@\""
program redis-sentinel 'redis-server "$@" --sentinel'

base=${SUITE_BASEPORT:-27200}
set_variable sentinel_base_port "$base"
set_variable redis_base_port $((base + 45))
set_variable redis_port_count 45
# The sentinels also watch a master that does not exist. They must not look for it on another machine.
sed -i 's/ 10\.0\.0\.1 30000 / 127.0.0.1 1 /' "$work/tests/sentinel/tests/includes/sentinel.conf"

# On a busy machine even an empty snapshot can take a replica over a second to load. Commands then get LOADING, so they are sent again.
cat >>"$work/tests/instances.tcl" <<'TCL'
rename R R_once
proc R {n args} {
    while {[set failed [catch {R_once $n {*}$args} reply]] && [string match LOADING* $reply]} {after 50}
    return -code $failed $reply
}
TCL
# A start can take more than five seconds there, too.
sed -i 's/\(server_is_up .* \$port\) 100\]/\1 900]/' "$work/tests/instances.tcl"

units=("$@")
[[ ${1:-} != --short ]] || units=("${SHORT[@]}")
run_units "${units[@]}"
report
