config:
  talos-stacks:cluster:
    name: demo
    versions: default
    network: {nodes: 'fd00:1::/64', vip: 'fd00:1::120', nameservers: ['fd00:1::1']}
    images:
      default:
        extensions: [siderolabs/qemu-guest-agent]
    platform: {kind: proxmox, endpoint: 'https://pve.example.internal:8006', host: pve, datastore: local-lvm}
    nodes:
    - {name: cp-01, role: controlplane, address: 'fd00:1::121', cores: 4, memory: 8192, vmId: 121}
    - {name: worker-01, role: worker, address: 'fd00:1::131', cores: 4, memory: 8192, vmId: 131}
