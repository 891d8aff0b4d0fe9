# nodes: has 2 control plane nodes, which tolerate 0 failures, no more than 1 would; use 1 or 3
# platform.host: pve1 has 2 of 2 control plane nodes; losing it leaves 0, and quorum needs 2; use three control plane nodes on three hosts
config:
  talos-stacks:cluster:
    name: demo
    versions: default
    network: {nodes: 192.168.1.0/24, gateway: 192.168.1.1, vip: 192.168.1.120}
    platform: {kind: proxmox, endpoint: "https://pve.example.internal:8006", host: pve1, datastore: local-lvm}
    nodes:
    - {name: cp-01, role: controlplane, address: 192.168.1.121, cores: 4, memory: 8192}
    - {name: cp-02, role: controlplane, address: 192.168.1.122, cores: 4, memory: 8192}
    - {name: worker-01, role: worker, address: 192.168.1.131, cores: 4, memory: 8192, host: pve2}
