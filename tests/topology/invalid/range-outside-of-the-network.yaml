# nodes[1].address: 192.168.2.0 (worker-127) is outside the node network 192.168.1.0/24 (also for 73 more in this range); fix the address, or add its network to network.nodes
# nodes[1].address: 192.168.1.255 (worker-126) is the network or broadcast address of 192.168.1.0/24; use a host address
config:
  talos-stacks:cluster:
    name: demo
    versions: default
    secrets: {generate: true}
    network: {nodes: 192.168.1.0/24, gateway: 192.168.1.1}
    platform: {kind: proxmox, endpoint: "https://pve.example.net:8006", host: pve, datastore: local-lvm, pciMappings: [gpu0]}
    nodes:
    - {name: cp-01, role: controlplane, address: 192.168.1.121, cores: 4, memory: 8192}
    - {name: worker, count: 200, role: worker, address: 192.168.1.130, vmId: 1000, cores: 4, memory: 8192}
