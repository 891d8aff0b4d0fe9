# nodes[1].address: 192.168.1.131 is the only address of worker-01, but cp-01 and the pods also have IPv6; add an IPv6 address after it, or remove IPv6 from podSubnets and serviceSubnets
config:
  talos-stacks:cluster:
    name: demo
    versions: default
    network:
      nodes: [192.168.1.0/24, 'fd00:1::/64']
      gateway: [192.168.1.1, 'fe80::1']
      vip: [192.168.1.120, 'fd00:1::120']
      interface: eno1
      podSubnets: [10.244.0.0/16, 'fd00:244::/56']
      serviceSubnets: [10.96.0.0/12, 'fd00:96::/112']
    platform: {kind: bare-metal}
    nodes:
    - {name: cp-01, role: controlplane, address: [192.168.1.121, 'fd00:1::121'], installDisk: {serial: S1}}
    - {name: worker-01, role: worker, address: 192.168.1.131, installDisk: {serial: S2}}
