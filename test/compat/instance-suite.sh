# What run-sentinel-suite.sh and run-cluster-suite.sh share: both suites of Redis start their servers with tests/instances.tcl.
# They set $suite (sentinel or cluster) and read this file in the project's directory. It makes a copy of the suite in $work.
fetched=${XDG_CACHE_HOME:-$HOME/.cache}/skein-conformance/redis
[[ -f $fetched/runtest-$suite ]] || "${REDIS_SUITE:-../shared/conformance/redis-suite}" list >/dev/null
# the node that came with the packages, not whichever the machine has
PATH=$PWD/node_modules/node/bin:$PATH
server=${SERVER_UNDER_TEST:-node $(node test/support/server-bundle.ts)}
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
cp -r "$fetched"/{tests,"runtest-$suite"} "$work/"
bash test/compat/await-stops.sh "$work/tests"
mkdir -p "$work/src" "$work/tests/$suite/tmp"

# The suite signals the process that it has started, so `exec`. With setpriv no server outlives a suite that was killed.
program() { # program NAME COMMAND
  printf '#!/bin/sh\nexec %s %s\n' "$(command -v setpriv >/dev/null && echo setpriv --pdeathsig KILL)" "$2" >"$work/src/$1"
  chmod +x "$work/src/$1"
}
program redis-cli 'redis-cli "$@"'

set_variable() { # set_variable NAME VALUE
  sed -i "s/^set ::$1 .*/set ::$1 $2/" "$work/tests/instances.tcl"
}

# Runs the units, or all, and sets $passed, $failed and $skipped. The steps that prepare each unit, "(init) …", count only if they fail.
run_units() { # run_units UNIT...
  local options=(--dont-clean) status=0 unit
  for unit in "$@"; do options+=(--single "$unit"); done
  (cd "$work" && TERM=dumb sh "runtest-$suite" "${options[@]}") 2>&1 | tee "$work/log" || status=$?
  [[ -z ${SUITE_LOG:-} ]] || { mkdir -p "$SUITE_LOG" && cp -r "$work/log" "$work/tests/$suite"/tmp/* "$SUITE_LOG/"; }
  passed=$(grep -v '> (init) ' "$work/log" | grep -c 'OK$' || true)
  skipped=$(grep -c ': SKIPPED$' "$work/log" || true)
  # a failed test ends its unit
  awk '/^Testing unit: / { unit = $3 } /FAILED: / && !seen[unit]++ { print "[err]: " $0 " in " unit }' "$work/log" | tee "$work/errors"
  failed=$(grep -c . "$work/errors" || true)
  # a suite that ended early, or ran nothing, has failed too
  [[ $failed != 0 ]] || failed=$((status != 0 || passed == 0))
}

report() {
  echo "$passed passed, $failed failed, $skipped skipped"
  [[ $failed == 0 ]]
}
