# versions.talos: v1.9.5 is not a supported Talos version (v1.10 to v1.15); use one of those; upgrade a running cluster with talosctl first
config:
  talos-stacks:cluster:
    name: demo
    versions: {talos: v1.9.5, kubernetes: v1.36.2, contract: v1.9}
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
    - {name: worker-01, role: worker, address: 192.168.1.131, cores: 4, memory: 8192}
