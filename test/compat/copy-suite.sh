# Code shared by the three runners of Redis's suites. They source this file from the project root.
#
# The suites are those of Redis 7.0.15. They are fetched once from Debian 12's source package, into the user's cache directory. On another
# system, unpack Redis's source and name its directory with REDIS_SOURCE.
# SERVER_UNDER_TEST=redis-server runs the tests against stock Redis. Sets $server (a command), $kind (skein or stock) and $work.
cache=${XDG_CACHE_HOME:-$HOME/.cache}/skein-conformance
redis_source=${REDIS_SOURCE:-$cache/redis}

stop() { echo "$*" >&2; exit 2; }

# apt gets a private list of sources, so this needs no root and changes nothing under /etc.
fetch_source() {
  local list=/etc/apt/sources.list.d/debian.sources
  [[ -f $list ]] || stop "This is not Debian 12. Unpack the source of Redis 7.0.15, and name its directory with REDIS_SOURCE."
  local apt=$work/apt
  local options=(-qq -o Dir::Etc::sourcelist=/dev/null -o "Dir::Etc::sourceparts=$apt/parts" -o "Dir::State::Lists=$apt/lists"
    -o "Dir::Cache=$apt" -o "APT::Sandbox::User=$(id -un)")
  mkdir -p "$apt"/{parts,lists/partial,redis} "$cache"
  sed 's/^Types: deb$/Types: deb-src/' "$list" >"$apt/parts/source.sources"
  (cd "$apt" && apt-get "${options[@]}" update && apt-get "${options[@]}" source --download-only redis)
  tar -xzf "$apt"/redis_*.orig.tar.gz -C "$apt/redis" --strip-components=1
  # The last step is an atomic rename, so that a concurrent runner never sees a partial copy.
  mv "$apt/redis" "$cache/redis.$$"
  mv -T "$cache/redis.$$" "$redis_source" 2>/dev/null || rm -r "$cache/redis.$$"
}

# Copies the suites into $work and edits them (suite-edits.ts).
copy_suite() { # copy_suite OPTIONAL-EDITS...
  rm -rf "$work/tests"
  mkdir -p "$work/src"
  cp -r "$redis_source"/{tests,runtest*,redis.conf,utils} "$work/"
  cp -r "$redis_source/src/commands" "$work/src/"
  node test/compat/edit-suite.ts "$work/tests" "$kind" "$@"
  for tool in redis-cli redis-benchmark redis-check-aof redis-check-rdb; do ln -sf "$(command -v "$tool")" "$work/src/"; done
}

# Writes a wrapper script. It uses `exec`, because the suite signals the process that it started. setpriv kills the server if the suite is killed.
program() { # program NAME COMMAND
  printf '#!/bin/sh\nexec %s %s\n' "$(command -v setpriv >/dev/null && echo setpriv --pdeathsig KILL)" "$2" >"$work/src/$1"
  chmod +x "$work/src/$1"
}

# An adapted test has passed with an expectation that suite-edits.ts has changed.
passed=0 adapted=0 failed=0 skipped=0
report() {
  echo "$passed passed, $adapted adapted, $failed failed, $skipped skipped"
  [[ $failed == 0 ]]
}

for tool in tclsh redis-server redis-cli; do
  command -v "$tool" >/dev/null || stop "Redis's suites need $tool. On Debian: apt-get install tcl tcl-tls redis-server"
done
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
[[ -n ${REDIS_SOURCE:-} || -f $redis_source/runtest ]] || fetch_source
grep -q '"7.0.15"' "$redis_source/src/version.h" || stop "$redis_source is not the source of Redis 7.0.15."

# The servers run in the suite's directories, so convert project-relative paths to absolute paths.
read -ra words <<<"${SERVER_UNDER_TEST:-}"
[[ ${#words[@]} -gt 0 ]] || words=(node "$(node build/cached-build.ts)")
server=
for word in "${words[@]}"; do
  [[ $word == /* || ! -e $word ]] || word=$PWD/$word
  server+=${server:+ }$(printf %q "$word")
done
kind=skein
[[ $server != *redis-server ]] || kind=stock
