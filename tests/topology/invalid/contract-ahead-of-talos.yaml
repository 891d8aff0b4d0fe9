# versions.contract: v1.12 is newer than Talos v1.11.6, which supports contracts v1.0 to v1.11; use v1.11, or the older contract that the cluster was created with
config:
  talos-stacks:cluster:
    name: demo
    versions: {talos: v1.11.6, kubernetes: v1.34.1, contract: v1.12}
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
