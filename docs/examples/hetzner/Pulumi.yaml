name: hetzner
description: A Talos cluster on Hetzner Cloud, whose machines this program creates
requiredPulumiVersion: '>=3.274.1' # Cluster needs state migrations
runtime:
  name: python
  options:
    toolchain: pip
    virtualenv: .venv # install talos-stacks and pulumi-hcloud here
plugins:
  providers:
    - { name: talos-lifecycle, path: .venv/bin } # installed with talos-stacks
