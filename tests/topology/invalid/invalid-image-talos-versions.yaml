# images.ahead.talos: v1.19.0 is not a supported Talos version (v1.10 to v1.15); use one of those, or upgrade talos-stacks for a newer Talos
# images.new.talos: v1.12.4 is older than versions.talos (v1.13.9); set versions.talos to v1.12.4, and set talos to v1.13.9 in the other images
config:
  talos-stacks:cluster:
    name: demo
    versions: {talos: v1.13.9, kubernetes: v1.35.4, contract: v1.13}
    secrets: {generate: true}
    network: {nodes: 192.168.1.0/24, gateway: 192.168.1.1, vip: 192.168.1.120}
    images:
      new: { talos: v1.12.4 }
      ahead: { talos: v1.19.0 }
    platform:
      kind: proxmox
      endpoint: https://pve.example.internal:8006
      host: pve
      datastore: local-lvm
      pciMappings: [gpu0]
    nodes:
    - {name: cp-01, role: controlplane, address: 192.168.1.121, cores: 4, memory: 8192, image: new}
    - {name: worker-01, role: worker, address: 192.168.1.131, cores: 4, memory: 8192, image: ahead}
