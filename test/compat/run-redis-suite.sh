#!/usr/bin/env bash
# Runs Redis's own Tcl suite against Skein. copy-suite.sh describes where the suite comes from.
#
#   npm run test:long -- suite                       the units of a single server
#   npm run test:long -- suite --core                the units for data types, keys, expiry, transactions, scripts and users
#   npm run test:long -- suite unit/type/string      some units
#
# The last line is "N passed, N adapted, N failed, N skipped". SKIPS.md lists the skipped tests.
# SUITE_ONLY=regex: only the tests whose name matches. SUITE_LOG=directory keeps the full output. SUITE_BASEPORT: the first of 90 ports.
# SUITE_CLIENTS=3: that many units at a time. SUITE_SHORT=1: the longest random loops get a fifth of their iterations, as in CI.
# SUITE_ROUTING=even: connections are distributed round-robin over all workers. By default one worker serves the light load of most tests.
# TEST_COMPRESSION=yes: with string-compression.
# SUITE_TLS=1: over TLS, as the unit `tls` always is. That needs openssl and Tcl's package tls (Debian: tcl-tls).
set -euo pipefail
cd "$(dirname "${BASH_SOURCE[0]}")/../.."
source test/compat/copy-suite.sh

# In each list the long units come first, so that a parallel run does not end with one long unit running alone.
core=(
  unit/scripting unit/type/zset unit/type/stream unit/type/list unit/expire unit/type/string unit/type/incr unit/type/hash unit/type/set
  unit/type/stream-cgroups unit/bitops unit/bitfield unit/sort unit/keyspace unit/scan unit/protocol unit/quit unit/multi unit/pubsub
  unit/pubsubshard unit/functions unit/auth unit/acl unit/acl-v2
)
others=(
  unit/maxmemory unit/hyperloglog unit/type/list-3 integration/corrupt-dump integration/corrupt-dump-fuzzer unit/dump unit/aofrw
  unit/cluster unit/cluster-scripting unit/cluster/misc unit/cluster/links unit/cluster/announced-endpoints
  unit/introspection unit/geo integration/rdb unit/client-eviction unit/obuf-limits unit/type/list-2 unit/other unit/info
  unit/memefficiency unit/tracking unit/slowlog unit/latency-monitor unit/wait unit/pause unit/introspection-2 unit/limits
  unit/violations unit/querybuf unit/tls unit/shutdown integration/convert-zipmap-hash-on-load
  integration/convert-ziplist-hash-on-load integration/convert-ziplist-zset-on-load integration/logging integration/aof
  integration/aof-multi-part
)
# The replication units mostly wait or generate load, so they run separately.
short=(integration/{failover,shutdown,replication-2,replication-buffer,psync2-pingoff,psync2-master-restart})
long=(integration/{replication,replication-3,replication-4,replication-psync,psync2,psync2-reg,block-repl})
case ${1:-} in
  '') units=("${others[@]}" "${core[@]}") ;;
  --core) units=("${core[@]}") ;;
  --replication-short) units=("${short[@]}") ;;
  --replication) units=("${short[@]}" "${long[@]}") ;;
  *) units=("$@") ;;
esac

# Makes a fresh copy of the suite, with or without TLS.
prepare() { # prepare [tls]
  copy_suite ${SUITE_SHORT:+short-loops} "$@"
  sed -n 's/^- `\(.*\)`: .*/\1/p' test/compat/SKIPS.md >"$work/skips"
  # Disable the reconnection backoff, because the replication tests abort many full syncs in a row.
  [[ $kind == stock ]] || printf '\n%s\n' 'repl-sync-max-backoff 0' ${SUITE_ROUTING:+"connection-routing $SUITE_ROUTING"} \
    ${TEST_IO_BACKEND:+"io-backend $TEST_IO_BACKEND"} ${TEST_COMPRESSION:+"string-compression $TEST_COMPRESSION"} \
    >>"$work/tests/assets/default.conf"
  [[ $# -gt 0 ]] || return 0
  sed -n 's/^- over TLS, `\(.*\)`: .*/\1/p' test/compat/SKIPS.md >>"$work/skips"
  mkdir -p "$work/tests/tls"
  (cd "$work" && openssl dhparam -dsaparam -out tests/tls/redis.dh 2048 && bash utils/gen-test-certs.sh) >"$work/certificates" 2>&1 ||
    stop "$(cat "$work/certificates")"
}

# The suite runs in its own process group, so that the suite and its servers can be killed when this script exits.
group=
trap '[[ -z $group ]] || kill -KILL -- "-$group" 2>/dev/null; rm -rf "$work"' EXIT
trap 'exit 130' INT TERM

run() { # run TLS SETTINGS UNIT...
  local tls=$1 log=$work/log options=() unit
  [[ $# -gt 2 ]] || return 0
  prepare ${tls:+tls}
  program redis-server "$server \"\$@\" $2"
  for unit in "${@:3}"; do options+=(--single "$unit"); done
  # A cluster node also uses its port + 10000, which must be below the ephemeral port range.
  options+=(--baseport "${SUITE_BASEPORT:-17100}" --portcount 90 --clients "${SUITE_CLIENTS:-1}" --durable --no-latency)
  options+=(--skipfile "$work/skips" ${tls:+--tls} ${SUITE_ONLY:+--only "/$SUITE_ONLY"})
  (cd "$work" && TERM=dumb exec setsid timeout "${SUITE_SECONDS:-2300}" ./runtest "${options[@]}") >"$log" 2>&1 &
  group=$!
  wait "$group" || true
  kill -KILL -- "-$group" 2>/dev/null || true
  [[ -z ${SUITE_LOG:-} ]] || { mkdir -p "$SUITE_LOG" && cat "$log" >>"$SUITE_LOG/log"; }
  count_results "$log"
}

count_results() { # count_results LOG
  local failure='^\[(err|exception|TIMEOUT)\]' good changed
  count() { grep -acE "$2" "$1" || true; }
  good=$(count "$1" '^\[ok\]') changed=$(count "$1" '^\[ok\].* \(adapted\) \([0-9]+ ms\)$')
  passed=$((passed + good - changed)) adapted=$((adapted + changed))
  failed=$((failed + $(count "$1" "$failure"))) skipped=$((skipped + $(count "$1" '^\[(skip|ignore)\]')))
  # The lines after the name of a failed test say why it failed.
  grep -aE -A 3 "$failure" "$1" | grep -avE '^(\[ok\]|--$)' | cut -c 1-400 | sed 's/^/  | /' || true
  grep -qa 'The End' "$1" && return
  { tail -n 15 "$1"; echo 'The suite has not reached its end.'; } | sed 's/^/  | /'
  failed=$((failed + 1))
}

# Some units repeatedly write Redis AOF files into the same directory. Their server imports these files each time, and the files
# take precedence over data left by an earlier test. The unit `tls` is empty without TLS.
takes_over='--shards 1 --workers 1 --changed-redis-files load'
[[ $kind == skein ]] || takes_over=
usual=() with_files=() encrypted=()
for unit in "${units[@]}"; do
  case $unit in
    integration/aof*) with_files+=("$unit") ;;
    unit/tls) encrypted+=("$unit") ;;
    *) usual+=("$unit") ;;
  esac
done
run "${SUITE_TLS:-}" '' "${usual[@]}"
run "${SUITE_TLS:-}" "$takes_over" "${with_files[@]}"
run yes '' "${encrypted[@]}"
report
