# Runs all tests but the searches, with one job for each group of files.
name: nightly
on:
  schedule:
    - cron: "41 1 * * *"
  workflow_dispatch:
  workflow_call:
permissions: {}
concurrency:
  group: nightly-${{ github.ref }}
  cancel-in-progress: false

jobs:
  list:
    runs-on: ubuntu-24.04
    timeout-minutes: 15
    permissions:
      contents: read
    outputs:
      shards: ${{ steps.list.outputs.shards }}
    steps:
      - uses: actions/checkout@3d3c42e5aac5ba805825da76410c181273ba90b1 # v7.0.1
        with:
          persist-credentials: false
      - uses: actions/setup-python@6d4fd22b20465ccc0f7354476588e8df7c9ca0e0 # v7.1.0
      - run: make shards
      - id: list
        run: |
          shards=$(.venv/bin/python -m tests.groups --json)
          echo "shards=$shards" >>"$GITHUB_OUTPUT"

  shard:
    needs: list
    runs-on: ubuntu-24.04
    timeout-minutes: 150
    permissions:
      contents: read
    strategy:
      fail-fast: false
      max-parallel: 6
      matrix:
        shard: ${{ fromJSON(needs.list.outputs.shards) }}
    steps:
      - uses: actions/checkout@3d3c42e5aac5ba805825da76410c181273ba90b1 # v7.0.1
        with:
          persist-credentials: false
      - uses: ./.github/actions/prepare # zizmor: ignore[self-repository] actionlint rejects the newer syntax
      - run: .ci/install
      - run: make test-shard
        env:
          SHARD: ${{ matrix.shard }}
          TALOS_STACKS_DOWNLOADS: "off" # as in .ci/run, so that the cache has the programs
          WITHOUT_SHARED: "yes" # the schemas and recordings of other projects are not in this repository
      - uses: actions/upload-artifact@cf430e030ddbb5b0abf93d22962f4752f3646cd9 # v7.0.2
        if: ${{ !cancelled() }}
        with:
          name: test-results-${{ matrix.shard }}
          path: out/test*.xml
