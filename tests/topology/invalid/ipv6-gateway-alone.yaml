# network.vip: fd00:1::120 is IPv6, but the nodes' first addresses are IPv4; list an IPv4 VIP first
# network.gateway: fe80::1 is IPv6, but the nodes' first addresses are IPv4; list an IPv4 gateway first
config:
  talos-stacks:cluster:
    name: demo
    versions: default
    network:
      nodes: [192.168.1.0/24, 'fd00:1::/64']
      gateway: 'fe80::1'
      vip: 'fd00:1::120'
      interface: eno1
    platform: {kind: bare-metal}
    nodes:
    - {name: cp-01, role: controlplane, address: [192.168.1.121, 'fd00:1::121'], installDisk: {serial: S1}}
    - {name: worker-01, role: worker, address: [192.168.1.131, 'fd00:1::131'], installDisk: {serial: S2}}
