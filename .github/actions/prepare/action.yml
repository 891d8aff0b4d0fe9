name: prepare
description: Prepare a Linux runner for the tests, and restore the built programs.
runs:
  using: composite
  steps:
    - uses: actions/setup-python@6d4fd22b20465ccc0f7354476588e8df7c9ca0e0 # v7.1.0
    - uses: actions/setup-go@d8cbb8045d7f43706b9177cceb36c1f91a6644d5 # v7.1.0
      with:
        go-version: "1.27"
        cache: false # actions/cache keeps the built programs
    - uses: actions/setup-node@8fccf151e3ba8038c300f83b40c8fd1e94f9c5ce # v7.2.0
      with:
        node-version: "26"
        package-manager-cache: false
    - uses: actions/cache@55cc8345863c7cc4c66a329aec7e433d2d1c52a9 # v6.1.0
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
