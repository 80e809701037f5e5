#!/usr/bin/env bash
# Installs the programs that check the files of deploy/ and .github/, in the user's cache directory. Needs micromamba and Debian.
# Without these programs the tests that run them are skipped.
set -euo pipefail
target=${SKEIN_REFERENCES:-${XDG_CACHE_HOME:-$HOME/.cache}/skein-references}/deploy-tools
has() { for program; do [[ -x $target/bin/$program ]] || return; done; }

if ! has helm actionlint shellcheck docker-compose etcd kube-apiserver kubectl; then
  command -v micromamba >/dev/null || { echo "micromamba is not installed: the checks of deploy/ are skipped" >&2; exit 1; }
  rm -rf "$target"
  micromamba create --yes --quiet --override-channels -c conda-forge -p "$target" \
    kubernetes-helm=4.2.0 actionlint=1.7.12 shellcheck=0.11.0 docker-compose=5.5.1 \
    etcd=3.4.16 kubernetes-server=1.34.3 kubernetes-client=1.34.3 >/dev/null
fi

# conda-forge's prometheus package lacks promtool. Debian's package is only unpacked, because installing it would start a server.
if ! has promtool; then
  work=$(mktemp -d)
  trap 'rm -rf "$work"' EXIT
  chmod 777 "$work"
  cd "$work"
  apt-get download -qq prometheus || { apt-get update -qq && apt-get download -qq prometheus; }
  dpkg-deb --fsys-tarfile prometheus_*.deb | tar -x ./usr/bin/promtool
  mv usr/bin/promtool "$target/bin/"
fi
