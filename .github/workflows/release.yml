# A tag such as v0.7.0 becomes a release: wheel, bill of materials, checksums with a signature, notes from the changelog.
name: release
on:
  push:
    tags: ["v*"]
permissions: {}
concurrency:
  group: release
  cancel-in-progress: false

jobs:
  test:
    uses: ./.github/workflows/test.yml # zizmor: ignore[self-repository] actionlint rejects the newer syntax
    permissions:
      contents: read

  search:
    runs-on: ubuntu-24.04
    timeout-minutes: 150
    permissions:
      contents: read
    steps:
      - uses: actions/checkout@3d3c42e5aac5ba805825da76410c181273ba90b1 # v7.0.1
        with:
          persist-credentials: false
      - uses: ./.github/actions/prepare # zizmor: ignore[self-repository] actionlint rejects the newer syntax
      - run: .ci/install
      - run: make test-search
        env:
          TALOS_STACKS_DOWNLOADS: "off" # as in .ci/run, so that the cache has the programs
          WITHOUT_SHARED: "yes" # the schemas and recordings of other projects are not in this repository

  release:
    needs: [test, search]
    runs-on: ubuntu-24.04
    timeout-minutes: 30
    environment: release
    permissions:
      contents: write
    steps:
      - uses: actions/checkout@3d3c42e5aac5ba805825da76410c181273ba90b1 # v7.0.1
        with:
          persist-credentials: false
      - uses: actions/setup-python@6d4fd22b20465ccc0f7354476588e8df7c9ca0e0 # v7.1.0
      - run: make setup # in a step of its own, which does not have the key
      - run: |
          test "v$(.venv/bin/hatchling version)" = "$GITHUB_REF_NAME"
          install -m 600 /dev/stdin "$RUNNER_TEMP/key" <<<"$SIGNING_KEY"
          tools/release/build "$RUNNER_TEMP/key"
          rm "$RUNNER_TEMP/key"
        env:
          SIGNING_KEY: ${{ secrets.SIGNING_KEY }}
      - run: gh release create "$GITHUB_REF_NAME" --verify-tag --notes-file dist/release/notes.md dist/release/{*.whl,*.json,*.txt,SHA256SUMS*,allowed_signers}
        env:
          GH_TOKEN: ${{ github.token }}
