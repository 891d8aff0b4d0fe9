# Breaks a new random sample of the guards every week, and fails if the tests catch less than 95% of it.
name: mutations
on:
  schedule:
    - cron: "17 3 * * 0"
  workflow_dispatch:
permissions: {}
concurrency:
  group: mutations
  cancel-in-progress: false

jobs:
  mutations:
    runs-on: ubuntu-24.04
    timeout-minutes: 240
    permissions:
      contents: read
    steps:
      - uses: actions/checkout@3d3c42e5aac5ba805825da76410c181273ba90b1 # v7.0.1
        with:
          persist-credentials: false
      - uses: ./.github/actions/prepare # zizmor: ignore[self-repository] actionlint rejects the newer syntax
      - run: .ci/install
      - run: make mutations MODULE=guards SAMPLE=300 SEED="$GITHUB_RUN_NUMBER"
        env:
          TALOS_STACKS_DOWNLOADS: "off" # as in .ci/run, so that the cache has the programs
          WITHOUT_SHARED: "yes" # the schemas and recordings of other projects are not in this repository
