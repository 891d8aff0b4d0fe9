name: platform
description: A Pulumi program that uses talos-stacks as a library
requiredPulumiVersion: '>=3.274.1' # Cluster needs state migrations
runtime:
  name: python
  options:
    toolchain: pip
    virtualenv: .venv # install talos-stacks here
plugins:
  providers:
    - { name: talos-lifecycle, path: .venv/bin } # installed with talos-stacks
