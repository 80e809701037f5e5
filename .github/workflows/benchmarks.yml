# Writes the report of `npm run bench -- report`. Shared runners are noisy, so compare only within one report.
name: Benchmarks
on:
  workflow_dispatch:
    inputs:
      runner:
        description: The label of an Ubuntu or Debian runner
        type: string
        default: ubuntu-latest
      quick:
        description: Run fewer loads and rounds
        type: boolean
        default: true
permissions:
  contents: read
jobs:
  report:
    # The job uses no container, because Docker's default seccomp profile blocks io_uring.
    runs-on: ${{ inputs.runner }}
    timeout-minutes: 350
    steps:
      - uses: actions/checkout@v5
        with:
          persist-credentials: false
      - uses: actions/setup-node@v5
        with:
          node-version: 26
      - uses: mamba-org/setup-micromamba@v2
        with:
          init-shell: none
      - name: Install redis-benchmark, and memtier_benchmark if the runner's package sources have it
        run: |
          sudo apt-get update
          sudo apt-get install --yes redis-tools
          if apt-cache show memtier-benchmark >/dev/null 2>&1; then sudo apt-get install --yes memtier-benchmark; fi
      - run: bash test/compat/install-references.sh
      - run: npm ci
      - run: npm run bench -- report ${{ inputs.quick && '--quick' || '' }}
      - if: always() && hashFiles('bench/report/report.md') != ''
        run: grep -v '^!\[' bench/report/report.md >> "$GITHUB_STEP_SUMMARY"
      - if: always()
        uses: actions/upload-artifact@v4
        with:
          name: benchmark-report
          path: bench/report
