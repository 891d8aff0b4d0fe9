# Runs `make test-real` with every real part: official Talos in QEMU, the official Pulumi and the Talos provider plugin.
# This workflow has not run yet. See tests/real/README.md#the-scheduled-workflow.
name: real
on:
  schedule:
    - cron: "23 2 * * 1"
  workflow_dispatch:
permissions: {}
concurrency:
  group: real
  cancel-in-progress: false

jobs:
  qemu:
    runs-on: ubuntu-24.04
    timeout-minutes: 240
    permissions:
      contents: read
    defaults:
      run:
        shell: bash
    env:
      # talosctl gives the first address to the host and the next ones to the machines, control planes first.
      REAL_SUBNET: 10.5.0.0/24
      REAL_GATEWAY: 10.5.0.1
      REAL_CONTROL_PLANES: 10.5.0.2,10.5.0.3,10.5.0.4
      REAL_WORKER: 10.5.0.5
      REAL_VIP: 10.5.0.50
      REAL_UNUSED_ADDRESS: 10.5.0.99
      REAL_INTERFACE: enp0s2 # the first PCI device after the display
      REAL_INSTALL_DISK: "{serial: system}"
      REAL_PLUGIN: real
      REAL_ERASE: "yes"
      MACHINES: /mnt/machines
    steps:
      - uses: actions/checkout@3d3c42e5aac5ba805825da76410c181273ba90b1 # v7.0.1
        with:
          persist-credentials: false
      - uses: actions/setup-python@6d4fd22b20465ccc0f7354476588e8df7c9ca0e0 # v7.1.0
      - run: make setup
      - name: Take the versions of a new cluster
        run: .venv/bin/python -m tests.real.versions >>"$GITHUB_ENV"
      - name: Install the official Pulumi and the Talos provider plugin
        run: |
          pulumi=$(.venv/bin/python -m talos_stacks.simulator.tools pulumi)
          dirname "$pulumi" >>"$GITHUB_PATH"
          version=$(.venv/bin/python -c 'from talos_stacks.engine.tools import plugins; print(plugins.package_version())')
          .venv/bin/talos-stacks pulumi plugin install resource talos "$version" --server github://api.github.com/pulumiverse
        env:
          TALOS_STACKS_GO_FALLBACK: "off"
          GITHUB_TOKEN: ${{ github.token }}
      - name: Install QEMU and talosctl
        working-directory: ${{ runner.temp }}
        run: |
          test -c /dev/kvm
          sudo apt-get update
          sudo apt-get install --yes qemu-system-x86 ovmf
          gh release download "$REAL_TALOS" --repo siderolabs/talos --pattern talosctl-linux-amd64 --pattern sha256sum.txt
          sha256sum --check --ignore-missing sha256sum.txt
          sudo install talosctl-linux-amd64 /usr/local/bin/talosctl
        env:
          GH_TOKEN: ${{ github.token }}
      - name: Boot four machines into maintenance mode
        working-directory: ${{ runner.temp }} # talosctl writes machine configs here, which nothing uses
        timeout-minutes: 15
        run: |
          sudo talosctl cluster create qemu --name real --state "$MACHINES" \
            --presets iso,maintenance --talos-version "$REAL_TALOS" --cidr "$REAL_SUBNET" \
            --controlplanes 3 --memory-controlplanes 3GiB --workers 1 --memory-workers 2GiB \
            --disks virtio:12GiB:serial=system
          IFS=, read -ra addresses <<<"$REAL_CONTROL_PLANES,$REAL_WORKER"
          for address in "${addresses[@]}"; do
            until talosctl get links --insecure --nodes "$address"; do sleep 5; done
          done
      - run: make test-real
        timeout-minutes: 200
      - name: Collect the consoles
        if: ${{ !cancelled() }}
        run: |
          mkdir -p out/consoles
          sudo find "$MACHINES" -name '*.log' -exec install --mode 644 --target-directory out/consoles {} +
      - uses: actions/upload-artifact@cf430e030ddbb5b0abf93d22962f4752f3646cd9 # v7.0.2
        if: ${{ !cancelled() }}
        with:
          name: real-logs
          path: | # the rest of out/real has the cluster's credentials
            out/real/commands.log
            out/consoles
