# images.default.secureBoot: true fails the health gate of new VMs with Talos v1.13.9, whose disk images do not enroll keys; create them with Talos v1.14.0 or later, or enroll the keys in each VM
config:
  talos-stacks:cluster:
    name: demo
    versions: {talos: v1.13.9, kubernetes: v1.36.2, contract: v1.13}
    network: {nodes: 192.168.1.0/24, gateway: 192.168.1.1, vip: 192.168.1.120}
    images: {default: {secureBoot: true}}
    platform: {kind: proxmox, endpoint: "https://pve.example.internal:8006", host: pve, datastore: local-lvm}
    nodes:
    - {name: cp-01, role: controlplane, address: 192.168.1.121, cores: 4, memory: 8192}
    - {name: worker-01, role: worker, address: 192.168.1.131, cores: 4, memory: 8192}
