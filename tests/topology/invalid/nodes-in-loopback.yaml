# network.nodes[1]: 127.0.0.0/24 overlaps the loopback range 127.0.0.0/8; use part of a private range, such as 10.0.0.0/8, 192.168.0.0/16 or fd00::/8
config:
  talos-stacks:cluster:
    name: demo
    versions: default
    secrets: {generate: true}
    network: {nodes: [192.168.1.0/24, 127.0.0.0/24], gateway: 192.168.1.1, vip: 192.168.1.120, interface: eno1}
    platform: {kind: bare-metal}
    nodes:
    - name: cp-01
      role: controlplane
      address: 192.168.1.121
      installDisk: {serial: S4X1}
    - name: worker-01
      role: worker
      address: 192.168.1.131
      installDisk: {serial: S4X2}
