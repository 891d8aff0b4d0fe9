# platform.host: is empty; set a value such as pve
# nodes[0].cores: is empty; set a value such as 4
# nodes[0].diskSize: is empty; set a value, or remove the key
config:
  talos-stacks:cluster:
    name: demo
    versions: default
    network: {nodes: 192.168.1.0/24, gateway: 192.168.1.1}
    platform: {kind: proxmox, endpoint: "https://pve.example.internal:8006", host: , datastore: local-lvm}
    nodes:
      - {name: cp-01, role: controlplane, address: 192.168.1.121, cores: , memory: 8192, diskSize: }
