# nodes[1].pci[0].id: unknown key; use pci: [{ mapping: gpu0 }] with the name of a resource mapping: Proxmox accepts raw PCI addresses only with the root password, not with an API token
config:
  talos-stacks:cluster:
    name: demo
    versions: default
    secrets: {generate: true}
    network: {nodes: 192.168.1.0/24, gateway: 192.168.1.1}
    platform: {kind: proxmox, endpoint: "https://pve.example.net:8006", host: pve, datastore: local-lvm, pciMappings: [gpu0]}
    nodes:
    - {name: cp-01, role: controlplane, address: 192.168.1.121, cores: 4, memory: 8192}
    - {name: worker-01, role: worker, address: 192.168.1.131, cores: 4, memory: 8192, pci: [{id: "0000:01:00.0"}]}
