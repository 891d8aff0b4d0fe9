# rollout.acceptQuorumLoss: true allows etcd and the Kubernetes API to stop while one of the 2 control plane nodes is down; use 3 for high availability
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
    nodes:
    - {name: cp-01, role: controlplane, address: 192.168.1.121, cores: 4, memory: 8192}
    - {name: worker-01, role: worker, address: 192.168.1.131, cores: 4, memory: 8192}
    - {name: x-01, role: controlplane, address: 192.168.1.141, cores: 4, memory: 8192}
    rollout: {acceptQuorumLoss: true}
