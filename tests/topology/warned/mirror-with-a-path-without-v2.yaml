# network.registryMirrors.docker.io[0]: https://mirror.example.internal/hub/ has a path without /v2, and containerd does not append it; use https://mirror.example.internal/hub/v2 or https://mirror.example.internal/v2/hub, as the mirror's documentation says
config:
  talos-stacks:cluster:
    name: demo
    versions: default
    secrets: {generate: true}
    network: {nodes: 192.168.1.0/24, gateway: 192.168.1.1, vip: 192.168.1.120, registryMirrors: {docker.io: ['https://mirror.example.internal/hub/']}}
    images:
      default:
        extensions: [siderolabs/qemu-guest-agent]
    platform:
      kind: proxmox
      endpoint: https://pve.example.internal:8006
      host: pve
      datastore: local-lvm
    nodes:
    - {name: cp-01, role: controlplane, address: 192.168.1.121, cores: 4, memory: 8192}
    - {name: worker-01, role: worker, address: 192.168.1.131, cores: 4, memory: 8192}
