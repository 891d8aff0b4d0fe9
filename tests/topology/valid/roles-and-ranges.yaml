config:
  talos-stacks:cluster:
    name: demo
    versions: default
    network: {nodes: 10.0.0.0/16, gateway: 10.0.0.1, vip: 10.0.0.5}
    images:
      default: {extensions: [siderolabs/qemu-guest-agent]}
      gpu: {extensions: [siderolabs/qemu-guest-agent, siderolabs/nvidia-open-gpu-kernel-modules-production]}
    roles:
      gpu:
        labels: {example.net/gpu: a100}
        taints: {example.net/gpu: "present:NoSchedule", example.net/slow: PreferNoSchedule}
        nodes: {image: gpu, cores: 16, memory: 65536}
    zones:
      rack-1: {nodes: {host: pve1}}
      rack-2: {nodes: {host: pve2, memory: 32768}}
      rack-3: {nodes: {host: pve3}}
    platform: {kind: proxmox, endpoint: "https://pve.example.internal:8006", host: pve1, datastore: local-lvm}
    nodes:
    - {name: cp-01, role: controlplane, address: 10.0.0.101, zone: rack-1, cores: 4, memory: 8192}
    - {name: cp-02, role: controlplane, address: 10.0.0.102, zone: rack-2, cores: 4, memory: 8192}
    - {name: cp-03, role: controlplane, address: 10.0.0.103, zone: rack-3, cores: 4, memory: 8192}
    - {name: worker, count: 40, role: worker, address: 10.0.1.101, vmId: 1001, zone: rack-1, cores: 8, memory: 16384}
    - {name: worker-07, retire: true}
    - {name: gpu, count: 2, from: 9, role: gpu, address: 10.0.2.101, vmId: 2001, zone: rack-2}
