# Runs the checks and both test suites. Runs on main fill the cache that pull requests start from.
name: test
on:
  pull_request:
  push:
    branches: [main]
permissions: {}
concurrency:
  group: test-${{ github.ref }}
  cancel-in-progress: true

jobs:
  test:
    runs-on: ubuntu-24.04
    timeout-minutes: 90
    permissions:
      contents: read
    steps:
      - uses: actions/checkout@3d3c42e5aac5ba805825da76410c181273ba90b1 # v7.0.1
        with:
          persist-credentials: false
      - uses: actions/setup-go@b7ad1dad31e06c5925ef5d2fc7ad053ef454303e # v7.0.0
        with:
          go-version: "1.26"
          cache: false # the next step keeps the built programs
      - uses: actions/cache@27d5ce7f107fe9357f9df03efb73ab90386fccae # v5.0.5
        with:
          path: |
            ~/.cache/talos-stacks
            ~/.cache/pip
          key: test-${{ runner.os }}-${{ hashFiles('.ci/install', 'requirements*.txt', '**/go.sum', 'tests/oracle/talos/*.go', 'tests/**/package-lock.json') }}
          restore-keys: test-${{ runner.os }}-
      - name: Install micromamba, so that Kubernetes is not compiled
        run: |
          "$CONDA/bin/conda" create --quiet --yes --prefix "$RUNNER_TEMP/micromamba" --override-channels --channel conda-forge micromamba=2.9.0
          sudo ln -s "$RUNNER_TEMP/micromamba/bin/micromamba" /usr/local/bin/micromamba
      - name: Allow the lab's network namespaces without root
        run: sudo sysctl --write kernel.apparmor_restrict_unprivileged_userns=0
      - run: .ci/run
        env:
          WITHOUT_SHARED: "yes" # the schemas and recordings of other projects are not in this repository
      - uses: actions/upload-artifact@bbbca2ddaa5d8feaa63e36b76fdaad77386f024f # v7.0.0
        if: ${{ !cancelled() }}
        with:
          name: test-results
          path: out/test*.xml

  macos:
    runs-on: macos-15
    timeout-minutes: 30
    permissions:
      contents: read
    steps:
      - uses: actions/checkout@3d3c42e5aac5ba805825da76410c181273ba90b1 # v7.0.1
        with:
          persist-credentials: false
      - run: make setup
      - name: Download the official Pulumi
        run: .venv/bin/python -m talos_stacks.simulator.tools pulumi
        env:
          TALOS_STACKS_GO_FALLBACK: "off"
      - run: .venv/bin/python -m pytest -n 3 --suite fast --without-lab
        env:
          WITHOUT_SHARED: "yes"
