name: Campaign

on:
  schedule:
    - cron: '17 2 * * *'
  workflow_dispatch:

permissions:
  contents: read

jobs:
  campaign:
    runs-on: ubuntu-latest
    timeout-minutes: 150
    # The job `full` in ci.yml gives the reasons for this container.
    container:
      image: node:26-bookworm
      options: --privileged --init --sysctl net.ipv6.conf.all.disable_ipv6=0
    steps:
      - uses: actions/checkout@v5
      - uses: mamba-org/setup-micromamba@v2
        with:
          init-shell: none
      - run: chown -R root .
      - run: npm ci
      - run: npm run test:tools
      - run: npm run campaign -- --minutes 120
