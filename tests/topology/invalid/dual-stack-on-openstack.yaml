# network.nodes: has 2 IPv6 networks, but all servers are created in one subnet; put all servers in one subnet, which can span availability zones
# network.nodes[2]: fd00:21::/125 is too small for a new subnet, in which the cloud also reserves addresses; use a /124 or larger
# network.gateway: has no address in fd00:20::/64, which the new router needs; add one after the IPv4 gateway
config:
  talos-stacks:cluster:
    name: demo
    versions: default
    network:
      nodes: [10.20.0.0/24, 'fd00:20::/64', 'fd00:21::/125']
      gateway: 10.20.0.1
      vip: 10.20.0.5
    platform: {kind: openstack, authUrl: 'https://cloud.example.net:5000/v3', region: RegionOne, applicationCredential: 0d5c1f6be2a44d7c8f0f3c9a7b6e5d41,
      externalNetwork: 5f0e7c52-3b1d-4d43-9c55-2f1d8c1e7a90}
    nodes:
    - {name: cp-01, role: controlplane, address: [10.20.0.11, 'fd00:20::11'], flavor: m1.large}
