# images.gpu: is not used by any node; use it on a node, or remove it
config:
  talos-stacks:cluster:
    name: demo
    versions: default
    network: {nodes: 192.168.1.0/24, interface: eth0}
    images:
      default: {extensions: [siderolabs/qemu-guest-agent]}
      gpu: {extensions: [siderolabs/nvidia-container-toolkit-production]}
    platform: {kind: bare-metal}
    nodes:
      - {name: cp-01, role: controlplane, address: 192.168.1.121, installDisk: /dev/disk/by-id/x}
