# Runs one of the scripts in .ci, on the system that they are written for.
name: CI
on:
  workflow_call:
    inputs:
      level:
        description: run, full or weekly
        type: string
        required: true
permissions:
  contents: read
jobs:
  ci:
    runs-on: ubuntu-latest
    timeout-minutes: 180
    container:
      image: node:26-bookworm
      # The tests make network namespaces and mount file systems.
      options: --privileged --init
    steps:
      - uses: actions/checkout@v5
        with:
          persist-credentials: false
          # The test of upgrades builds an earlier commit.
          fetch-depth: 0
      - run: git config --global --add safe.directory "$GITHUB_WORKSPACE"
      - uses: mamba-org/setup-micromamba@v2
        with:
          init-shell: none
          micromamba-binary-path: /usr/local/bin/micromamba
      - run: bash ".ci/$LEVEL"
        env:
          LEVEL: ${{ inputs.level }}
