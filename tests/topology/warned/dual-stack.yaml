# network.podSubnets[1]: fd10:1::/56 is IPv6, but the nodes have only IPv4, over which Flannel cannot carry it; give the nodes IPv6 addresses, remove the IPv6 subnets, or use a CNI that can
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
      serviceSubnets: [10.97.0.0/16, 'fd10:2::/112']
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
