# nodes[1].retire: true would retire cp-02 in the same update as cp-01; retire one control plane node, run `up` and delete its entry, then retire the next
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
      pciMappings: [gpu0]
    nodes:
    - {name: cp-01, role: controlplane, address: 192.168.1.121, cores: 4, memory: 8192, retire: true}
    - {name: cp-02, role: controlplane, address: 192.168.1.122, cores: 4, memory: 8192, retire: true}
    - {name: cp-03, role: controlplane, address: 192.168.1.123, cores: 4, memory: 8192}
    - {name: cp-04, role: controlplane, address: 192.168.1.124, cores: 4, memory: 8192}
    - {name: cp-05, role: controlplane, address: 192.168.1.125, cores: 4, memory: 8192}
    - {name: worker-01, role: worker, address: 192.168.1.131, cores: 4, memory: 8192}
