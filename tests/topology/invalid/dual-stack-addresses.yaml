# nodes[1].address: has more than one value of the same IP family: 192.168.1.131, 192.168.1.132; use one value, or one IPv4 and one IPv6 value
# nodes[2].address[1]: fe80::133 is link-local, so it is only reachable on its own link; use a routable address, such as fd00::121
# nodes[3].address[1]: ::ffff:192.168.1.135 is an IPv4-mapped IPv6 address; use 192.168.1.135
# nodes[7].address: is an empty list; use one value, or one IPv4 and one IPv6 value
# nodes[6].address: fd00:1::121 is also the address of cp-01; give each node its own address
# nodes[5].address: fd00:2::137 (worker-05) is outside the node network 192.168.1.0/24 or fd00:1::/64; fix the address, or add its network to network.nodes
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
    - {name: worker-01, role: worker, address: [192.168.1.131, 192.168.1.132], installDisk: {serial: S2}}
    - {name: worker-02, role: worker, address: [192.168.1.133, 'fe80::133'], installDisk: {serial: S3}}
    - {name: worker-03, role: worker, address: [192.168.1.134, '::ffff:192.168.1.135'], installDisk: {serial: S4}}
    - {name: worker-04, role: worker, address: ['fd00:1::136', 192.168.1.136], installDisk: {serial: S5}}
    - {name: worker-05, role: worker, address: [192.168.1.137, 'fd00:2::137'], installDisk: {serial: S6}}
    - {name: worker-06, role: worker, address: [192.168.1.138, 'fd00:1::121'], installDisk: {serial: S7}}
    - {name: worker-07, role: worker, address: [], installDisk: {serial: S8}}
