# apiServer.loadBalancers[0]: 192.168.1.5 is IPv4, but the nodes have only IPv6 addresses; use an IPv6 address
# network.nameservers[0]: 192.168.1.1 is IPv4, but the nodes have only IPv6 addresses; use an IPv6 address
# network.timeServers[0]: 192.168.1.2 is IPv4, but the nodes have only IPv6 addresses; use an IPv6 address
# endpoint: 192.168.1.5 is IPv4, but the nodes have only IPv6 addresses; use an IPv6 address
config:
  talos-stacks:cluster:
    name: demo
    versions: default
    endpoint: https://192.168.1.5:6443
    network:
      nodes: 'fd00:1::/64'
      nameservers: [192.168.1.1, 'fd00:1::1']
      timeServers: [192.168.1.2, time.example.net]
    apiServer: {loadBalancers: [192.168.1.5]}
    platform: {kind: bare-metal}
    nodes:
    - {name: cp-01, role: controlplane, address: 'fd00:1::121', installDisk: {serial: S1}}
    - {name: worker-01, role: worker, address: 'fd00:1::131', installDisk: {serial: S2}}
