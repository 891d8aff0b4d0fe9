name: talos-aws
description: A Talos cluster on AWS, whose machines this program creates
requiredPulumiVersion: '>=3.274.1' # Cluster needs state migrations
runtime:
  name: python
  options:
    toolchain: pip
    virtualenv: .venv # install talos-stacks and pulumi-aws here
plugins:
  providers:
    - { name: talos-lifecycle, path: .venv/bin } # installed with talos-stacks
