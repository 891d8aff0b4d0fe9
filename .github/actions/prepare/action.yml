name: prepare
description: Prepare a Linux runner for the tests, and restore the built programs.
runs:
  using: composite
  steps:
    - uses: actions/setup-python@6d4fd22b20465ccc0f7354476588e8df7c9ca0e0 # v7.1.0
    - uses: actions/setup-go@b7ad1dad31e06c5925ef5d2fc7ad053ef454303e # v7.0.0
      with:
        go-version: "1.27"
        cache: false # the next step keeps the built programs
    - uses: actions/cache@27d5ce7f107fe9357f9df03efb73ab90386fccae # v5.0.5
      with:
        path: |
          ~/.cache/talos-stacks/tools
          ~/.cache/talos-stacks/mypy
          ~/.cache/pip
        key: test-${{ runner.os }}-${{ hashFiles('.ci/install', 'requirements*.txt', '**/go.sum', 'tests/oracle/talos/*.go', 'tests/**/package-lock.json') }}
        restore-keys: test-${{ runner.os }}-
    - name: Install micromamba, so that Kubernetes is not compiled
      shell: bash
      run: |
        "$CONDA/bin/conda" create --quiet --yes --prefix "$RUNNER_TEMP/micromamba" --override-channels --channel conda-forge micromamba=2.9.0
        sudo ln -s "$RUNNER_TEMP/micromamba/bin/micromamba" /usr/local/bin/micromamba
    - name: Remove the runner's Pulumi, so that the tests use the pinned release
      shell: bash
      run: |
        for program in $(type -ap pulumi pulumi-language-python); do
          sudo rm --force "$program"
        done
    - name: Allow the lab's network namespaces without root
      shell: bash
      run: sudo sysctl --write kernel.apparmor_restrict_unprivileged_userns=0
