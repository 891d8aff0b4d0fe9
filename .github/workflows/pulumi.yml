# Tries the official Pulumi at both ends of the supported range every week. All other workflows use the pinned release.
name: pulumi
on:
  schedule:
    - cron: "23 4 * * 5"
  workflow_dispatch:
permissions: {}
concurrency:
  group: pulumi
  cancel-in-progress: false

jobs:
  release:
    runs-on: ubuntu-24.04
    timeout-minutes: 150
    permissions:
      contents: read
    strategy:
      fail-fast: false
      matrix:
        tag: [v3.274.1, newest]
    steps:
      - uses: actions/checkout@3d3c42e5aac5ba805825da76410c181273ba90b1 # v7.0.1
        with:
          persist-credentials: false
      - uses: ./.github/actions/prepare # zizmor: ignore[self-repository] actionlint rejects the newer syntax
      - name: Download Pulumi with its language host
        run: |
          if [[ $TAG == newest ]]; then
            TAG=$(gh release view --repo pulumi/pulumi --json tagName --jq .tagName)
          fi
          gh release download "$TAG" --repo pulumi/pulumi --pattern "pulumi-$TAG-linux-x64.tar.gz" --output - |
            sudo tar --extract --gzip --strip-components 1 --directory /usr/local/bin
          [[ $(pulumi version) == "$TAG" ]]
        shell: bash
        env:
          GH_TOKEN: ${{ github.token }}
          TAG: ${{ matrix.tag }}
      - run: .ci/install
      - run: make test-pulumi
        env:
          REAL_INSTALL: "yes"
          WITHOUT_SHARED: "yes" # the schemas and recordings of other projects are not in this repository
