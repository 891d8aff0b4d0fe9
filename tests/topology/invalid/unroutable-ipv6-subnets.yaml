# network.podSubnets[1]: fe80::/56 overlaps the link-local range fe80::/10; use part of a private range, such as 10.0.0.0/8, 192.168.0.0/16 or fd00::/8
# network.serviceSubnets[1]: ff02::/112 overlaps the multicast range ff00::/8; use part of a private range, such as 10.0.0.0/8, 192.168.0.0/16 or fd00::/8
config:
  talos-stacks:cluster:
    name: demo
    versions: default
    secrets: {generate: true}
    network:
      nodes: 192.168.1.0/24
      gateway: 192.168.1.1
      vip: 192.168.1.120
      podSubnets: [10.244.0.0/16, 'fe80::/56']
      serviceSubnets: [10.97.0.0/16, 'ff02::/112']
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
