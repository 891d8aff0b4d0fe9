# nodes[1].address: 192.168.2.0 (worker-04) is outside the node network 192.168.1.0/24; fix the address, or add its network to network.nodes
# nodes[1].address: 192.168.1.255 (worker-03) is the network or broadcast address of 192.168.1.0/24; use a host address
# nodes[1].vmId: 0 is the last octet of 192.168.2.0, but Proxmox VM IDs start at 100; set vmId on the node, or use an address that ends in 100 or more
config:
  talos-stacks:cluster:
    name: demo
    versions: default
    network: {nodes: 192.168.1.0/24, gateway: 192.168.1.1, vip: 192.168.1.120}
    images: {default: {extensions: [siderolabs/qemu-guest-agent]}}
    platform: {kind: proxmox, endpoint: "https://pve.example.internal:8006", host: pve, datastore: local-lvm}
    nodes:
    - {name: cp-01, role: controlplane, address: 192.168.1.121, cores: 4, memory: 8192}
    - {name: worker, role: worker, count: 4, address: 192.168.1.253, cores: 4, memory: 8192}
