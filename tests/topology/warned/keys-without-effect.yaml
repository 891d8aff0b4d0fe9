# network.cniPorts: has no effect, because the stack has no firewall to open these ports in; add firewall, or remove this key
# rollout.drain.onTimeout: continue has no effect, because timeout 0 skips the drain; remove it
# platform.pciMappings[0]: gpu0 has no effect, because no node uses this mapping; use it in a node's pci list, or remove it
config:
  talos-stacks:cluster:
    name: demo
    versions: default
    secrets: {generate: true}
    network: {nodes: 192.168.1.0/24, gateway: 192.168.1.1, vip: 192.168.1.120, cniPorts: {tcp: [179]}}
    images:
      default:
        extensions: [siderolabs/qemu-guest-agent]
    platform:
      kind: proxmox
      endpoint: https://pve.example.internal:8006
      host: pve
      datastore: local-lvm
      pciMappings: [gpu0, gpu1]
    nodes:
    - {name: cp-01, role: controlplane, address: 192.168.1.121, cores: 4, memory: 8192}
    - {name: worker-01, role: worker, address: 192.168.1.131, cores: 4, memory: 8192, pci: [{mapping: gpu1}]}
    rollout: {drain: {timeout: 0, onTimeout: continue}}
