# nodes[1].address: fd10::131 is IPv6, but the first address of cp-01 is IPv4; list an IPv4 address first
# nodes[1].address: fd10::131 (worker-01) is outside the node network 192.168.1.0/24; fix the address, or add its network to network.nodes
# nodes[1].vmId: 49 is the last octet of fd10::131, but Proxmox VM IDs start at 100; set vmId on the node
config:
  talos-stacks:cluster:
    name: demo
    versions: default
    secrets: {generate: true}
    network: {nodes: 192.168.1.0/24, gateway: 192.168.1.1, vip: 192.168.1.120}
    images:
      default:
        extensions: [siderolabs/qemu-guest-agent]
    platform:
      kind: proxmox
      endpoint: https://pve.example.internal:8006
      host: pve
      datastore: local-lvm
      pciMappings: [gpu0]
    nodes:
    - {name: cp-01, role: controlplane, address: 192.168.1.121, cores: 4, memory: 8192}
    - {name: worker-01, role: worker, address: 'fd10::131', cores: 4, memory: 8192}
