# Looks for new bugs with seeds that no run has used before. Each job prints its seed.
name: Nightly

on:
  schedule:
    - cron: '23 2 * * *'
  workflow_dispatch:

permissions:
  contents: read

jobs:
  seeds:
    name: seeds (${{ matrix.family }})
    strategy:
      fail-fast: false
      matrix:
        include:
          - { family: judge, seeds: 5000 }
          - { family: delivery, seeds: 1000 }
          - { family: membership, seeds: 1000 }
          - { family: ownership, seeds: 1000 }
          - { family: presence, seeds: 1000 }
          - { family: storm, seeds: 100 }
          - { family: growth, seeds: 20 }
    runs-on: ubuntu-latest
    timeout-minutes: 300
    steps:
      - uses: actions/checkout@v5
        with:
          persist-credentials: false
      - uses: actions/setup-node@v5
        with:
          node-version: 26
      - run: npm ci
      - run: npm run sim -- ${{ matrix.family }} --seeds ${{ matrix.seeds }} --from fresh --all

  torture:
    runs-on: ubuntu-latest
    timeout-minutes: 60
    # The faults need network namespaces and mounts.
    container:
      image: node:26-bookworm
      options: --init --privileged
    steps:
      - uses: actions/checkout@v5
        with:
          fetch-depth: 0
          persist-credentials: false
      - run: chown -R root:root "$GITHUB_WORKSPACE" "$HOME"
      - run: apt-get update -qq && apt-get install -y -qq --no-install-recommends iproute2
      - run: npm ci
      - run: npm run torture -- --scenario judge --minutes 20
      - name: Keep the report and the histories
        if: failure()
        uses: actions/upload-artifact@v7
        with:
          name: torture
          path: |
            bench/out
            /tmp/halod-history-*
