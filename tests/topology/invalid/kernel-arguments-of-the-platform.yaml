# images.default.extraKernelArgs[0]: talos.platform=metal conflicts with the image's platform nocloud; remove it
# images.default.extraKernelArgs[2]: net.ifnames=1 renames the interfaces, but the machine config refers to eth0; remove it
config:
  talos-stacks:cluster:
    name: demo
    versions: default
    secrets: {generate: true}
    network: {nodes: 192.168.1.0/24, gateway: 192.168.1.1, vip: 192.168.1.120}
    images:
      default:
        extensions: [siderolabs/qemu-guest-agent]
        extraKernelArgs: [talos.platform=metal, console=ttyS0, net.ifnames=1]
    platform:
      kind: proxmox
      endpoint: https://pve.example.internal:8006
      host: pve
      datastore: local-lvm
      pciMappings: [gpu0]
    nodes:
    - {name: cp-01, role: controlplane, address: 192.168.1.121, cores: 4, memory: 8192}
    - {name: worker-01, role: worker, address: 192.168.1.131, cores: 4, memory: 8192}
