# platform.network.ipv6Subnet: 6c0c0f0a-53a2-4b0e-9d0e-0d6f5f0b7c13 is an IPv6 subnet, but network.nodes has no IPv6 network; add its range to network.nodes, or remove this key
config:
  talos-stacks:cluster:
    name: demo
    versions: default
    network: {nodes: 10.20.0.0/24, gateway: 10.20.0.1, vip: 10.20.0.5}
    platform:
      kind: openstack
      authUrl: https://cloud.example.net:5000/v3
      region: RegionOne
      applicationCredential: 0d5c1f6be2a44d7c8f0f3c9a7b6e5d41
      network: {id: 6c0c0f0a-53a2-4b0e-9d0e-0d6f5f0b7c11, subnet: 6c0c0f0a-53a2-4b0e-9d0e-0d6f5f0b7c12, ipv6Subnet: 6c0c0f0a-53a2-4b0e-9d0e-0d6f5f0b7c13}
    nodes:
    - {name: cp-01, role: controlplane, address: 10.20.0.11, flavor: m1.large}
