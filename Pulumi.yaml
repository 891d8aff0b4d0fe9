name: talos-stacks
description: Talos Linux Kubernetes clusters, one stack file per environment
requiredPulumiVersion: '>=3.274.1' # the program needs state migrations
runtime:
  name: python
  options:
    toolchain: pip
    virtualenv: .venv
plugins:
  providers:
    - { name: talos-lifecycle, path: ./provider } # upgrades, node removal and other day-2 operations
