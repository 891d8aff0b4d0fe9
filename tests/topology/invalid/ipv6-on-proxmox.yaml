# nodes[0].vmId: 33 is the last octet of fd00:1::121, but Proxmox VM IDs start at 100; set vmId on the node
config:
  talos-stacks:cluster:
    name: demo
    versions: default
    network: {nodes: 'fd00:1::/64', vip: 'fd00:1::120', nameservers: ['fd00:1::1']}
    platform: {kind: proxmox, endpoint: 'https://pve.example.internal:8006', host: pve, datastore: local-lvm}
    nodes:
    - {name: cp-01, role: controlplane, address: 'fd00:1::121', cores: 4, memory: 8192}
