# Runs the checks and the tests of every submission. Runs on main fill the cache that pull requests start from.
name: test
on:
  pull_request:
  push:
    branches: [main]
  workflow_call:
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
      - uses: ./.github/actions/prepare # zizmor: ignore[self-repository] actionlint rejects the newer syntax
      - run: .ci/run
        env:
          WITHOUT_SHARED: "yes" # the schemas and recordings of other projects are not in this repository
      - uses: actions/upload-artifact@cf430e030ddbb5b0abf93d22962f4752f3646cd9 # v7.0.2
        if: ${{ !cancelled() }}
        with:
          name: test-results
          path: out/test*.xml

  official-pulumi:
    runs-on: ubuntu-24.04
    timeout-minutes: 45
    env:
      TALOS_STACKS_PINNED_PULUMI: "on" # the runner has another release
    permissions:
      contents: read
    steps:
      - uses: actions/checkout@3d3c42e5aac5ba805825da76410c181273ba90b1 # v7.0.1
        with:
          persist-credentials: false
      - uses: actions/setup-python@6d4fd22b20465ccc0f7354476588e8df7c9ca0e0 # v7.1.0
      - name: Allow the lab's network namespaces without root
        run: sudo sysctl --write kernel.apparmor_restrict_unprivileged_userns=0
      - run: make setup
      - name: Download the official Pulumi with its language host, and the tools of the lab
        run: .venv/bin/python -m talos_stacks.simulator.tools pulumi etcd etcdutl versitygw
        env:
          TALOS_STACKS_GO_FALLBACK: "off"
      - name: Run pulumi install, preview, up and destroy in a fresh clone
        run: .venv/bin/python -m pytest tests/e2e/test_tutorial.py
        env:
          REAL_INSTALL: "yes"

  macos:
    runs-on: macos-15
    timeout-minutes: 30
    permissions:
      contents: read
    steps:
      - uses: actions/checkout@3d3c42e5aac5ba805825da76410c181273ba90b1 # v7.0.1
        with:
          persist-credentials: false
      - uses: actions/setup-python@6d4fd22b20465ccc0f7354476588e8df7c9ca0e0 # v7.1.0
      - run: make setup
      - name: Download the official Pulumi
        run: .venv/bin/python -m talos_stacks.simulator.tools pulumi
        env:
          TALOS_STACKS_GO_FALLBACK: "off"
      - run: .venv/bin/python -m pytest -n 3 --tier fast --without-lab
        env:
          WITHOUT_SHARED: "yes"
