# platform.host: pve1 has 3 of 3 control plane nodes; losing it leaves 0, and quorum needs 2; put at most 1 on each host, which requires 3 hosts
config:
  talos-stacks:cluster:
    name: demo
    versions: default
    network: {nodes: 192.168.1.0/24, gateway: 192.168.1.1, vip: 192.168.1.120}
    platform: {kind: proxmox, endpoint: "https://pve.example.internal:8006", host: pve1, datastore: local-lvm}
    nodes:
    - {name: cp-01, role: controlplane, address: 192.168.1.121, cores: 4, memory: 8192}
    - {name: cp-02, role: controlplane, address: 192.168.1.122, cores: 4, memory: 8192}
    - {name: cp-03, role: controlplane, address: 192.168.1.123, cores: 4, memory: 8192}
    - {name: worker-01, role: worker, address: 192.168.1.131, cores: 4, memory: 8192, host: pve2}
