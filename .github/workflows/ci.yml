name: CI

on:
  push:
    branches: [main]
  pull_request:

permissions:
  contents: read

concurrency:
  group: ci-${{ github.ref }}
  cancel-in-progress: ${{ github.event_name == 'pull_request' }}

jobs:
  checks:
    runs-on: ubuntu-latest
    timeout-minutes: 30
    steps:
      - uses: actions/checkout@v5
      - uses: actions/setup-node@v5
        with:
          node-version: 26
          cache: npm
      - run: .ci/run checks

  quick:
    runs-on: ubuntu-latest
    timeout-minutes: 30
    steps:
      - uses: actions/checkout@v5
      - uses: actions/setup-node@v5
        with:
          node-version: 26
          cache: npm
      - run: .ci/run quick

  platforms:
    strategy:
      fail-fast: false
      matrix:
        os: [windows-latest, macos-latest, ubuntu-24.04-arm]
    runs-on: ${{ matrix.os }}
    timeout-minutes: 45
    steps:
      - uses: actions/checkout@v5
      - uses: actions/setup-node@v5
        with:
          node-version: 26
          cache: npm
      - run: npm run test:tour
      - run: npm test
        if: ${{ !cancelled() }}

  alpine:
    runs-on: ubuntu-latest
    timeout-minutes: 30
    container:
      image: node:26-alpine
      options: --init
    steps:
      - uses: actions/checkout@v5
      - run: npm run test:tour
      - run: npm test
        if: ${{ !cancelled() }}

  full:
    strategy:
      fail-fast: false
      matrix:
        part: [components, nodes, protocols, simulator, data, drills, faults, operating, programs, releases]
    runs-on: ubuntu-latest
    timeout-minutes: 30
    # The tools are Debian's packages. Tests create namespaces, mount small disks, and need an init process to reap killed nodes.
    container:
      image: node:26-bookworm
      options: --privileged --init --sysctl net.ipv6.conf.all.disable_ipv6=0
    steps:
      - uses: actions/checkout@v5
      - uses: mamba-org/setup-micromamba@v2
        with:
          init-shell: none
      - run: chown -R root .
      - run: .ci/run ${{ matrix.part }}
