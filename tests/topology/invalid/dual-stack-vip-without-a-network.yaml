# network.gateway: fd00:1::1 is outside the node network 192.168.1.0/24; use a gateway inside it
# network.vip: fd00:1::120 is outside the node network 192.168.1.0/24; use a free address inside it
config:
  talos-stacks:cluster:
    name: demo
    versions: default
    network:
      nodes: 192.168.1.0/24
      gateway: [192.168.1.1, 'fd00:1::1']
      vip: [192.168.1.120, 'fd00:1::120']
      interface: eno1
    platform: {kind: bare-metal}
    nodes:
    - {name: cp-01, role: controlplane, address: 192.168.1.121, installDisk: {serial: S1}}
    - {name: worker-01, role: worker, address: 192.168.1.131, installDisk: {serial: S2}}
