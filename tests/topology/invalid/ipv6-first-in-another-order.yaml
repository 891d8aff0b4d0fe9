# network.podSubnets: has 10.244.0.0/16, fd00:244::/56, but the nodes' first addresses are IPv6; use one IPv6 network, optionally followed by one IPv4 network
# network.serviceSubnets: has 10.96.0.0/12, but the nodes' first addresses are IPv6; use one IPv6 network, optionally followed by one IPv4 network
# network.serviceSubnets: has IPv4, but podSubnets has IPv4 and IPv6; use the same IP families in both
# nodes[1].address: 192.168.1.131 is IPv4, but the first address of cp-01 is IPv6; list an IPv6 address first
# network.vip: 192.168.1.120 is IPv4, but the nodes' first addresses are IPv6; list an IPv6 VIP first
# nodes[2].address: fd00:1::132 is the only address of worker-02, but cp-01 and the pods also have IPv4; add an IPv4 address after it, or remove IPv4 from podSubnets and serviceSubnets
config:
  talos-stacks:cluster:
    name: demo
    versions: default
    network:
      nodes: ['fd00:1::/64', 192.168.1.0/24]
      gateway: 192.168.1.1
      vip: [192.168.1.120, 'fd00:1::120']
      interface: eno1
      podSubnets: [10.244.0.0/16, 'fd00:244::/56']
    platform: {kind: bare-metal}
    nodes:
    - {name: cp-01, role: controlplane, address: ['fd00:1::121', 192.168.1.121], installDisk: {serial: S1}}
    - {name: worker-01, role: worker, address: [192.168.1.131, 'fd00:1::131'], installDisk: {serial: S2}}
    - {name: worker-02, role: worker, address: 'fd00:1::132', installDisk: {serial: S3}}
