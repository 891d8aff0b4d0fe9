# network.nameservers: is required because Talos's default DNS servers are IPv4; add a DNS server with an IPv6 address
# nodes[0].address: fd00:20::11 is IPv6, but cp-01 must be reached over IPv4 on OpenStack; list an IPv4 address first
# network.gateway: is required for the servers' default route; set the subnet's gateway, such as 10.0.0.1
config:
  talos-stacks:cluster:
    name: demo
    versions: default
    network: {nodes: 'fd00:20::/64', gateway: 'fd00:20::1', vip: 'fd00:20::5'}
    platform: {kind: openstack, authUrl: 'https://cloud.example.net:5000/v3', region: RegionOne, applicationCredential: 0d5c1f6be2a44d7c8f0f3c9a7b6e5d41,
      externalNetwork: 5f0e7c52-3b1d-4d43-9c55-2f1d8c1e7a90}
    nodes:
    - {name: cp-01, role: controlplane, address: 'fd00:20::11', flavor: m1.large}
