# zones.dc2: has no nodes; add a node to it, or remove the zone
config:
  talos-stacks:cluster:
    name: demo
    versions: default
    network: {nodes: 192.168.1.0/24, interface: eth0}
    zones: {dc1: {}, dc2: {}}
    platform: {kind: bare-metal}
    nodes:
      - {name: cp-01, role: controlplane, address: 192.168.1.121, zone: dc1, installDisk: /dev/disk/by-id/x}
