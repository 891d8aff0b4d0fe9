# nodes[0].installDisk: has size, which many disks can share; remove it, and select the disk by busPath, serial or wwid
config:
  talos-stacks:cluster:
    name: demo
    versions: default
    secrets: {generate: true}
    network: {nodes: 192.168.1.0/24, gateway: 192.168.1.1, vip: 192.168.1.120, interface: eth0}
    platform: {kind: bare-metal}
    nodes:
    - {name: cp-01, role: controlplane, address: 192.168.1.121, installDisk: {size: ">= 400GB", type: ssd}}
