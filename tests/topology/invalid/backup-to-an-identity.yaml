# imageFactory: a string that contains a secret has a query; remove the ? and all that follows it
# backup.recipients[0]: a string that contains a secret is not an age recipient; use a public key that starts with age1, as `talos-stacks etcd key` prints it
config:
  talos-stacks:cluster:
    name: demo
    versions: default
    network: {nodes: 192.168.1.0/24, gateway: 192.168.1.1, vip: 192.168.1.120}
    imageFactory: https://factory.example.net/?token=not-to-be-shown
    backup: {recipients: [AGE-SECRET-KEY-1not-to-be-shown], to: backups}
    platform: {kind: proxmox, endpoint: "https://pve.example.internal:8006", host: pve, datastore: local-lvm}
    nodes:
    - {name: cp-01, role: controlplane, address: 192.168.1.121, cores: 4, memory: 8192}
