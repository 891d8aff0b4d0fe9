# nodes[0].memory: 1024 MiB is not enough for a control plane node; give cp-01 at least 2048
# nodes[0].cores: 1 core is not enough for a control plane node; give cp-01 at least 2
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
    - {name: cp-01, role: controlplane, address: 192.168.1.121, cores: 1, memory: 1024}
    - {name: worker-01, role: worker, address: 192.168.1.131, cores: 4, memory: 8192}
