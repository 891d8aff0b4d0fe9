# platform.network.ipv6Subnet: is required because network.nodes has fd00:20::/64; set the ID of that subnet, or do not use IPv6
config:
  talos-stacks:cluster:
    name: demo
    versions: default
    network: {nodes: [10.20.0.0/24, 'fd00:20::/64'], gateway: 10.20.0.1, vip: 10.20.0.5}
    platform:
      kind: openstack
      authUrl: https://cloud.example.net:5000/v3
      region: RegionOne
      applicationCredential: 0d5c1f6be2a44d7c8f0f3c9a7b6e5d41
      network: {id: 6c0c0f0a-53a2-4b0e-9d0e-0d6f5f0b7c11, subnet: 6c0c0f0a-53a2-4b0e-9d0e-0d6f5f0b7c12}
    nodes:
    - {name: cp-01, role: controlplane, address: [10.20.0.11, 'fd00:20::11'], flavor: m1.large}
