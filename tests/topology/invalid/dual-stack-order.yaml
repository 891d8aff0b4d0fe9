# network.podSubnets: has fd10:1::/56, 10.244.0.0/16, but the nodes' first addresses are IPv4; use one IPv4 network, optionally followed by one IPv6 network
# network.serviceSubnets: has fd10:2::/112, 10.97.0.0/16, but the nodes' first addresses are IPv4; use one IPv4 network, optionally followed by one IPv6 network
config:
  talos-stacks:cluster:
    name: demo
    versions: default
    secrets: {generate: true}
    network:
      nodes: 192.168.1.0/24
      gateway: 192.168.1.1
      vip: 192.168.1.120
      podSubnets: ['fd10:1::/56', 10.244.0.0/16]
      serviceSubnets: ['fd10:2::/112', 10.97.0.0/16]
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
