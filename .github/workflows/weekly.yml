# GitHub disables a scheduled workflow, with all its triggers, after 60 days without activity in the
# repository. This file therefore contains no job that a push or a pull request needs.
name: Weekly

on:
  schedule:
    - cron: "17 4 * * 1"
  workflow_dispatch:

permissions:
  contents: read

jobs:
  weekly:
    strategy:
      fail-fast: false
      matrix:
        target:
          - test-all
          - test-upgrade
          - test-vulncheck vulncheck
          # test-all fuzzes briefly, with a fixed seed and without coverage guidance.
          - needs fuzz FUZZTIME=50000x
          # test-all runs only part of the failover table, and hardly changes the leader in redischeck.
          - faults ONLY=failover
          - faults TIME=5m ONLY=cluster-3
          # test-all injects random faults only into the other deployments.
          - faults TIME=5m ONLY=redis-replicas
          - faults TIME=5m ONLY=redis-sentinel
          - faults TIME=5m ONLY=redis-cluster
          - faults TIME=5m ONLY=cluster-nginx
          - faults TIME=5m ONLY=cluster-haproxy
          - faults TIME=5m ONLY=cluster-haproxy-cfg
          - faults TIME=5m ONLY=production
    runs-on: ubuntu-latest
    # The tests install Debian packages, mount file systems and create network namespaces.
    container:
      image: node:22-bookworm
      options: --privileged --init
    steps:
      - uses: actions/checkout@v5
        with: {fetch-depth: 0} # test-upgrade builds the previous release
      # The checkout belongs to the runner's user, but the container runs as root. The manual's
      # commands run with another HOME and environment, so only the system's setting reaches them.
      - run: git config --system --add safe.directory "$GITHUB_WORKSPACE"
      - run: git config --system --add safe.directory "$GITHUB_WORKSPACE/.git" # a test clones it
      - uses: actions/setup-go@v6
        with: {go-version: "1.26", check-latest: true}
      - if: startsWith(matrix.target, 'faults')
        run: npm ci # also compiles the client
        working-directory: clients/typescript
      - run: make ${{ matrix.target }}
        env: {HOLDFAST_TEST_ALL: 1} # a missing program fails a test instead of skipping it
      - if: failure()
        uses: actions/upload-artifact@v4
        with:
          name: logs-${{ strategy.job-index }}
          path: /tmp/holdfast-faults-*/*.*
          if-no-files-found: ignore
