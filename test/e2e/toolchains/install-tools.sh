#!/usr/bin/env bash
# Installs Bun, Deno, Next.js and a Node.js that is too old for Skein, in the user's cache directory. tools/ pins their versions.
# They take 700 MB, so they stay outside of the project. Without them the tests that run them are skipped.
set -euo pipefail
tools=$(cd "$(dirname "${BASH_SOURCE[0]}")/tools" && pwd)
target=${SKEIN_REFERENCES:-${XDG_CACHE_HOME:-$HOME/.cache}/skein-references}/toolchains
mkdir -p "$target"
cd "$target"

# The copy of the lockfile is written last, so an interrupted or outdated installation is repeated.
cmp -s "$tools/package-lock.json" installed.json && exit
rm -f installed.json
cp "$tools"/package{,-lock}.json .
npm ci --no-audit --no-fund
# Check that the programs run: they come in optional packages, and npm ignores a failed download of an optional package.
for program in bun deno node; do "node_modules/.bin/$program" --version; done
compgen -G 'node_modules/@next/swc-*/*.node'
cp package-lock.json installed.json
