#!/usr/bin/env bash
# Installs the reference servers that some tests compare Skein with (in addition to Debian's Redis), and a newer client than Debian's.
# They are conda-forge builds, installed in the user's cache directory. Needs micromamba. Tests that use a missing server are skipped.
set -euo pipefail
target=${SKEIN_REFERENCES:-${XDG_CACHE_HOME:-$HOME/.cache}/skein-references}
command -v micromamba >/dev/null || { echo "micromamba is not installed: tests that compare with newer servers are skipped" >&2; exit 1; }
install() { # install NAME 'PACKAGE=VERSION...' [PROGRAM]
  [[ -x $target/$1/bin/${3:-redis-server} ]] && return
  rm -rf "${target:?}/$1"
  micromamba create --yes --quiet --override-channels -c conda-forge -p "$target/$1" $2 >/dev/null
}
install redis-7.2 redis-server=7.2.11
install redis-8.8 redis-server=8.8.0
install valkey-9.1 valkey-server=9.1.0
install redis-py-7 redis-py=7.4.0 python
# Only the long runs with real clients need Celery.
[[ ${1:-} != celery ]] || install celery-5.6 'celery=5.6.3 redis-py=7.4.0' celery
