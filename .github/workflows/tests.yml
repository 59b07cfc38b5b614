# This workflow has not run on GitHub. See "Hosted workflows" in docs/development/testing.md.
name: Tests

on:
  push:
    branches: [main]
  pull_request:
  workflow_dispatch:

permissions:
  contents: read

jobs:
  tests:
    timeout-minutes: 60
    runs-on: ubuntu-24.04
    # The tests install Postgres, Redis and browsers under Debian's package names.
    container:
      image: python:3.14-bookworm
      options: --init --shm-size=2g
    env:
      LANG: C.UTF-8
    steps:
      - name: Install Git and the build tools
        run: |
          apt-get update
          apt-get install --yes --no-install-recommends \
            build-essential ca-certificates curl git openssl procps
          # The checkout belongs to the runner's user, and the container runs as root.
          git config --system --add safe.directory "$GITHUB_WORKSPACE"
          git config --system --add safe.directory "$GITHUB_WORKSPACE/.git"
      - uses: actions/checkout@08c6903cd8c0fde910a37f88322edcfb5dd907a8 # v5.0.0
        with:
          # The compatibility tests run the code of earlier releases.
          fetch-depth: 0
          persist-credentials: false
      # The tests build the Bitcoin node btcd.
      - uses: actions/setup-go@v6
        with:
          go-version: "1.27"
          cache: false
      # The tests of a file that cannot be fetched are skipped, and the run names the file.
      - run: bin/fetch-vectors
        continue-on-error: true
      - run: .ci/run
