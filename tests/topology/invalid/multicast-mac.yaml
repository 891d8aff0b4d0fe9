# nodes[1].mac: 01:24:11:00:00:01 is not a unicast MAC address; use the form BC:24:11:00:00:01, with an even second digit
config:
  talos-stacks:cluster:
    name: demo
    versions: default
    network: {nodes: 192.168.1.0/24, gateway: 192.168.1.1, vip: 192.168.1.120}
    platform: {kind: proxmox, endpoint: "https://pve.example.internal:8006", host: pve, datastore: local-lvm}
    nodes:
    - {name: cp-01, role: controlplane, address: 192.168.1.121, cores: 4, memory: 8192, mac: "BC:24:11:00:00:01"}
    - {name: worker-01, role: worker, address: 192.168.1.131, cores: 4, memory: 8192, mac: "01:24:11:00:00:01"}
