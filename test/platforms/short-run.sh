#!/usr/bin/env bash
# The tests that .ci/weekly runs on other platforms: `bash test/platforms/short-run.sh wine|arm64 [OPTION OF VITEST…]`.
# To add a test file, list it below. The file must not skip any test on that platform.
# On arm64, only the processes that a test starts are emulated, and each takes many seconds.
set -euo pipefail
cd "$(dirname "${BASH_SOURCE[0]}")/../.."

BOTH=(
  test/e2e/server/any-platform.test.ts
)
WINE=(
  test/e2e/directory/owner-kills.test.ts
  test/e2e/server/first-steps.test.ts
  test/unit/env/files.test.ts
)

case ${1:-} in
  wine) bash test/platforms/wine.sh node_modules/vitest/vitest.mjs run "${BOTH[@]}" "${WINE[@]}" "${@:2}" ;;
  arm64) bash test/platforms/arm64.sh "${BOTH[@]}" "${@:2}" ;;
  *) echo 'Name the platform: wine or arm64' >&2; exit 2 ;;
esac
