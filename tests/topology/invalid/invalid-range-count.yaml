# nodes[1].count: 0 is not a valid node count; use an integer from 1 to 10000
# nodes[2].from: first is not a valid starting number; use an integer from 0 to 10000
config:
  talos-stacks:cluster:
    name: demo
    versions: default
    network: {nodes: 192.168.1.0/24, gateway: 192.168.1.1, vip: 192.168.1.120}
    images: {default: {extensions: [siderolabs/qemu-guest-agent]}}
    platform: {kind: proxmox, endpoint: "https://pve.example.internal:8006", host: pve, datastore: local-lvm}
    nodes:
    - {name: cp-01, role: controlplane, address: 192.168.1.121, cores: 4, memory: 8192}
    - {name: worker, role: worker, count: 0, address: 192.168.1.131, cores: 4, memory: 8192}
    - {name: other, role: worker, count: 2, from: first, address: 192.168.1.141, cores: 4, memory: 8192}
