# network.serviceSubnets: has fd10:2::/64, 10.97.0.0/16, but the nodes' first addresses are IPv4; use one IPv4 network, optionally followed by one IPv6 network
# network.serviceSubnets[0]: fd10:2::/64 is too large for kube-apiserver; use a prefix length from /108 to /125
config:
  talos-stacks:cluster:
    name: demo
    versions: default
    secrets: {generate: true}
    network:
      nodes: 192.168.1.0/24
      gateway: 192.168.1.1
      vip: 192.168.1.120
      podSubnets: [10.244.0.0/16, 'fd10:1::/56']
      serviceSubnets: ['fd10:2::/64', 10.97.0.0/16]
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
