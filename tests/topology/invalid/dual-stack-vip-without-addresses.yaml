# network.vip: fd00:1::120 is IPv6, but control plane node cp-01 has no IPv6 address; give cp-01 one, or remove this VIP
config:
  talos-stacks:cluster:
    name: demo
    versions: default
    network:
      nodes: [192.168.1.0/24, 'fd00:1::/64']
      gateway: [192.168.1.1, 'fe80::1']
      vip: [192.168.1.120, 'fd00:1::120']
      interface: eno1
    platform: {kind: bare-metal}
    nodes:
    - {name: cp-01, role: controlplane, address: 192.168.1.121, installDisk: {serial: S1}}
    - {name: worker-01, role: worker, address: [192.168.1.131, 'fd00:1::131'], installDisk: {serial: S2}}
