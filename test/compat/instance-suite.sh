# Code shared by run-sentinel-suite.sh and run-cluster-suite.sh: both of these Redis suites start their servers with tests/instances.tcl.
# The runners set $suite (sentinel or cluster) and source this file from the project root.
source test/compat/copy-suite.sh
SUITE_SKIPS=$(sed -n "s/^- in runtest-$suite, \`\(.*\)\`: .*/\1/p" test/compat/SKIPS.md)
export SUITE_SKIPS

set_variable() { # set_variable FILE NAME VALUE
  grep -q "^set ::$2 " "$work/tests/$1" || stop "$1 does not set $2"
  sed -i "s/^set ::$2 .*/set ::$2 $3/" "$work/tests/$1"
}

# Runs the given units, or all units, and counts their tests. The setup steps of each unit, "(init) …", count only if they fail.
run_units() { # run_units UNIT...
  local options=(--dont-clean) status=0 unit
  for unit in "$@"; do options+=(--single "$unit"); done
  mkdir -p "$work/tests/$suite/tmp"
  (cd "$work" && TERM=dumb sh "runtest-$suite" "${options[@]}") 2>&1 | tee "$work/log" || status=$?
  [[ -z ${SUITE_LOG:-} ]] || { mkdir -p "$SUITE_LOG" && cp -r "$work/log" "$work/tests/$suite"/tmp/* "$SUITE_LOG/"; }
  passed=$(grep -v '> (init) ' "$work/log" | grep -c 'OK$' || true)
  adapted=$(grep -c 'OK (adapted)$' "$work/log" || true)
  skipped=$(grep -c ': SKIPPED$' "$work/log" || true)
  # A failed test aborts its unit, so report only the first failure of each unit.
  awk '/^Testing unit: / { unit = $3 } /FAILED: / && !seen[unit]++ { print "  | " $0 " in " unit }' "$work/log" | tee "$work/errors"
  failed=$(grep -c . "$work/errors" || true)
  # A suite that exited early or ran no test also counts as failed.
  [[ $failed != 0 ]] || failed=$((status != 0 || passed == 0))
}
