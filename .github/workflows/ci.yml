# Runs each stage of .ci/run in a job of its own, and the quick tests on macOS and Windows.
name: CI

on:
  push:
    branches: [main]
  pull_request:
  workflow_call:

permissions:
  contents: read

concurrency:
  group: ci-${{ github.ref }}
  cancel-in-progress: ${{ github.event_name == 'pull_request' }}

jobs:
  stage:
    name: ${{ matrix.stage }}
    strategy:
      fail-fast: false
      matrix:
        stage: [workflows, lint, types, package, site, python, test, long, extended]
    runs-on: ubuntu-latest
    timeout-minutes: 60
    # The tests install Debian's packages, create network namespaces and mount small disks.
    container:
      image: node:26-bookworm
      options: --init --privileged --shm-size 1g
    steps:
      - uses: actions/checkout@v5
        with:
          # The tests of upgrades build earlier releases.
          fetch-depth: 0
          persist-credentials: false
      - uses: mamba-org/setup-micromamba@v2
        with:
          init-shell: none
      # Debian's Python is too old for the client.
      - run: micromamba create --yes --quiet --prefix /opt/python --channel conda-forge python=3.15 && ln -s /opt/python/bin/python3 /usr/local/bin
      # Git and Firefox refuse a repository and a home directory that belong to another user.
      - run: chown -R root:root "$GITHUB_WORKSPACE" "$HOME"
      - run: .ci/run ${{ matrix.stage }}

  quick:
    name: test (${{ matrix.os }})
    strategy:
      fail-fast: false
      matrix:
        os: [macos-latest, windows-latest]
    runs-on: ${{ matrix.os }}
    timeout-minutes: 45
    steps:
      - uses: actions/checkout@v5
        with:
          fetch-depth: 0
          persist-credentials: false
      - uses: actions/setup-node@v5
        with:
          node-version: 26
      - run: npm ci
      # The folder stands for all quick and medium tests.
      - run: npm test ./test
