# network.nodes: 10.100.0.0/24 overlaps 10.96.0.0/12 (the default) in network.serviceSubnets; use separate ranges for nodes, pods and services
config:
  talos-stacks:cluster:
    name: demo
    versions: default
    secrets: {generate: true}
    network: {nodes: 10.100.0.0/24, gateway: 10.100.0.1, vip: 10.100.0.5}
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
    - {name: cp-01, role: controlplane, address: 10.100.0.121, cores: 4, memory: 8192}
    - {name: worker-01, role: worker, address: 10.100.0.131, cores: 4, memory: 8192}
