# What .ci/run and .ci/full share. Nothing is tried twice, and a test of vitest may be skipped only for lack of the outside data.
# Both need Debian 12, root (for its packages and for network namespaces) and micromamba.
set -uo pipefail
cd "$(dirname "${BASH_SOURCE[0]}")/.."
exec </dev/null
export CI=true
# vitest.config.ts sets this too; here it reaches the servers of Redis's suites.
export SKEIN_ASSERT_LATCHES=yes
# A request to the registry that stalls is sent again after half a minute, and not after five.
export npm_config_prefer_offline=true npm_config_fetch_timeout=30000 npm_config_fetch_retries=5 npm_config_fetch_retry_mintimeout=1000
report=$(mktemp -d)
touch "$report"/{counts,failures,files,groups}
# Each line of `counts` has the numbers of passed, failed, skipped and perhaps adapted tests.

# Each step runs in a process group of its own, so that whatever ends this script ends what the step has started.
finish() {
  local group
  kill $(jobs -p) 2>/dev/null
  while read -r group; do kill -KILL -- "-$group" 2>/dev/null; done <"$report/groups"
  rm -rf "$report"
}
trap finish EXIT
trap 'exit 130' INT TERM HUP

# The limits end a step that hangs. A slow machine must not reach them.
step() { # step SECONDS COMMAND...
  local seconds=$1 label=${LABEL:-${*:2}} began=$SECONDS group status
  shift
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

# Installs what is missing of the programs that both levels need, and of the others that are named.
packages() { # packages PROGRAM-OR-FILE:PACKAGE...
  local missing=() pair
  for pair in redis-server:redis-server redis-cli:redis-tools tclsh:tcl dpkg-source:dpkg-dev openssl:openssl ip:iproute2 pgrep:procps \
    nft:nftables strace:strace "$@"; do
    command -v "${pair%%:*}" >/dev/null || [[ $pair == /* && -e ${pair%%:*} ]] || missing+=("${pair#*:}")
  done
  # tclsh ends with status 0 after an error in its standard input
  tclsh <<<'exit [catch {package require tls}]' >/dev/null 2>&1 || missing+=(tcl-tls)
  /usr/bin/python3 -c 'import redis' 2>/dev/null || missing+=(python3-redis)
  [[ ${#missing[@]} == 0 ]] && return
  export DEBIAN_FRONTEND=noninteractive
  must 300 apt-get update -qq
  must 300 apt-get install -y -qq --no-install-recommends "${missing[@]}"
}

# Runs a command that takes the options of vitest.
tests() { # tests SECONDS COMMAND...
  local json status
  json=$(mktemp "$report/XXXXXX.json")
  FAILURES_FILE=$report/failures LABEL=${LABEL:-${*:2}} step "$@" \
    --reporter=default --reporter=./.ci/unhandled-errors.ts --reporter=./.ci/stuck-files.ts \
    --reporter=./.ci/early-failures.ts --reporter=json --outputFile.json="$json"
  status=$?
  npx node .ci/vitest-report.ts "$json" "$status" "$report" || fail "vitest has left no report: ${*:2}"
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

# The last lines are often all that is kept of a run. Fails if anything has failed.
summary() {
  echo 'The longest test files:'
  sort -rn "$report/files" | head -n "${CI_LONGEST_FILES:-15}"
  echo 'The steps:'
  cat "$report/times" "$report/failures"
  echo "$((SECONDS / 60)) min $((SECONDS % 60)) s in all"
  awk '{ p += $1; f += $2; s += $3; a += $4 } END {
    print a + 0 " tests of Redis are adapted: they ran with a changed expectation, and do not count as passed."
    print p " passed, " f " failed, " s " skipped"
    exit f != 0
  }' "$report/counts"
}
