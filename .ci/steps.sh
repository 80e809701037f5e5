# Functions shared by .ci/run and .ci/full. No step is retried, and a vitest test may be skipped only if the external test data is missing.
# Both scripts need Debian 12, root (to install packages and create network namespaces) and micromamba.
set -uo pipefail
cd "$(dirname "${BASH_SOURCE[0]}")/.."
exec </dev/null
export CI=true
# vitest.config.ts also sets this variable. It is exported here for the servers that Redis's suites start.
export SKEIN_ASSERT_LATCHES=yes
# Retry a stalled npm registry request after 30 seconds instead of the default five minutes.
export npm_config_prefer_offline=true npm_config_fetch_timeout=30000 npm_config_fetch_retries=5 npm_config_fetch_retry_mintimeout=1000
report=$(mktemp -d)
touch "$report"/{counts,failures,files,groups}
# Each line of `counts` contains the numbers of passed, failed, skipped and (optionally) adapted tests.

# Each step runs in its own process group, so that all its processes can be killed when this script exits for any reason.
finish() {
  local group
  kill $(jobs -p) 2>/dev/null
  while read -r group; do kill -KILL -- "-$group" 2>/dev/null; done <"$report/groups"
  rm -rf "$report"
}
trap finish EXIT
trap 'exit 130' INT TERM HUP

# Runs a command with a timeout. The timeout only terminates a step that hangs, so it must be long enough for a slow machine.
# With WHEN_IDLE=yes the command has the lowest priority. Linux shares the processors between sessions first (autogroups).
step() { # step SECONDS COMMAND...
  local seconds=$1 label=${LABEL:-${*:2}} began=$SECONDS group status
  shift
  [[ ${WHEN_IDLE:-} == yes ]] && set -- bash -c '[[ -e /proc/self/autogroup ]] && echo 19 >/proc/self/autogroup; exec nice -n 19 "$@"' - "$@"
  echo "== $label"
  LABEL='' setsid timeout --kill-after=10 "$seconds" "$@" &
  group=$!
  echo "$group" >>"$report/groups"
  wait "$group"
  status=$?
  kill -KILL -- "-$group" 2>/dev/null
  sed -i "/^$group\$/d" "$report/groups"
  echo "$((SECONDS - began)) s: $label" >>"$report/times"
  [[ $status == 124 ]] && echo "stopped after $seconds s: $label"
  return "$status"
}

fail() { echo 0 1 0 >>"$report/counts"; echo "failed: $*" >>"$report/failures"; }
must() { step "$@" || fail "${@:2}"; }

# Installs the Debian packages of missing programs: the programs that both scripts need, and the programs given as arguments.
packages() { # packages PROGRAM-OR-FILE:PACKAGE...
  local missing=() pair
  for pair in redis-server:redis-server redis-cli:redis-tools tclsh:tcl dpkg-source:dpkg-dev openssl:openssl ip:iproute2 pgrep:procps \
    nft:nftables strace:strace "$@"; do
    command -v "${pair%%:*}" >/dev/null || [[ $pair == /* && -e ${pair%%:*} ]] || missing+=("${pair#*:}")
  done
  # Exit explicitly, because tclsh exits with status 0 after an error in a script read from standard input.
  tclsh <<<'exit [catch {package require tls}]' >/dev/null 2>&1 || missing+=(tcl-tls)
  /usr/bin/python3 -c 'import redis' 2>/dev/null || missing+=(python3-redis)
  [[ ${#missing[@]} == 0 ]] && return
  export DEBIAN_FRONTEND=noninteractive
  must 300 apt-get update -qq
  must 300 apt-get install -y -qq --no-install-recommends "${missing[@]}"
}

# Runs a command that accepts vitest options, and adds its results to the report.
tests() { # tests SECONDS COMMAND...
  local json status
  json=$(mktemp "$report/XXXXXX.json")
  FAILURES_FILE=$report/failures LABEL=${LABEL:-${*:2}} step "$@" \
    --reporter=default --reporter=./.ci/unhandled-errors.ts --reporter=./.ci/stuck-files.ts \
    --reporter=./.ci/early-failures.ts --reporter=json --outputFile.json="$json"
  status=$?
  node .ci/vitest-report.ts "$json" "$status" "$report" || fail "vitest has left no report: ${*:2}"
}

suite() { # suite SECONDS SCRIPT ARGUMENT...
  local log status label="${*:2}${SUITE_ROUTING:+ (routing $SUITE_ROUTING)}"
  log=$(mktemp "$report/XXXXXX.log")
  LABEL=$label step "$1" bash "${@:2}" >"$log" 2>&1
  status=$?
  grep -v ': OK$' "$log"
  grep -a '^  | ' "$log" >>"$report/failures"
  [[ $(tail -n 1 "$log") =~ ^([0-9]+)\ passed,\ ([0-9]+)\ adapted,\ ([0-9]+)\ failed,\ ([0-9]+)\ skipped$ ]] ||
    { fail "$label: $(tail -n 15 "$log")"; return; }
  echo "${BASH_REMATCH[1]} ${BASH_REMATCH[3]} ${BASH_REMATCH[4]} ${BASH_REMATCH[2]}" >>"$report/counts"
  [[ $status == 0 || ${BASH_REMATCH[3]} != 0 ]] || fail "$label"
}

# Prints timings, failures and totals, because often only the last lines of a run are kept. Fails if any step or test has failed.
summary() {
  echo 'The longest test files:'
  sort -rn "$report/files" | head -n "${CI_LONGEST_FILES:-15}"
  echo 'The steps:'
  cat "$report/times" "$report/failures"
  echo "$((SECONDS / 60)) min $((SECONDS % 60)) s in all${PROPERTY_SEED:+, with PROPERTY_SEED=$PROPERTY_SEED}"
  awk '{ p += $1; f += $2; s += $3; a += $4; outside += $5 } END {
    print a + 0 " tests of Redis are adapted: they ran with a changed expectation, and do not count as passed."
    if (outside > 0) print outside " tests were skipped, because the outside data are missing. See CONTRIBUTING.md."
    print p " passed, " f " failed, " s " skipped"
    exit f != 0
  }' "$report/counts"
}
