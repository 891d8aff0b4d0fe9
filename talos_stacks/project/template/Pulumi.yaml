name: talos-stacks # the namespace of the stack file keys
description: Talos Linux Kubernetes clusters, one stack file per environment
requiredPulumiVersion: '>=3.274.1' # for state migrations
runtime:
  name: python
  options:
    toolchain: pip
    virtualenv: .venv
plugins:
  providers:
    - { name: talos-lifecycle, path: ./provider } # part of talos-stacks
