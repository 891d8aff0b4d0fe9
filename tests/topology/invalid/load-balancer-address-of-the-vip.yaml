# apiServer.loadBalancers[0]: 10.1.0.5 is also the VIP; remove one of them
config:
  talos-stacks:cluster:
    name: demo
    versions: default
    secrets: {generate: true}
    network: {nodes: 10.1.0.0/24, vip: 10.1.0.5, interface: eth0}
    endpoint: https://k8s.example.net:6443
    apiServer: {loadBalancers: [10.1.0.5]}
    platform: {kind: bare-metal}
    zones: {}
    nodes:
    - {name: cp-01, role: controlplane, address: 10.1.0.11, installDisk: /dev/disk/by-id/cp-01}
