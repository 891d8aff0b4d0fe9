# nodes[3].address: 192.168.1.131 belongs to node-1.example.net, which is still running when worker-1 is created; use another address
config:
  talos-stacks:cluster:
    name: demo
    versions: default
    secrets: {importFrom: pki}
    endpoint: https://k8s.example.net:6443
    network: {nodes: 192.168.1.0/24, gateway: 192.168.1.1, interface: eth0}
    platform: {kind: proxmox, endpoint: "https://pve.example.internal:8006", host: pve, datastore: local-lvm}
    kubeadm:
      nodes:
      - {name: master-1, role: controlplane, address: 192.168.1.11}
      - {name: master-2, role: controlplane, address: 192.168.1.12}
      - {name: master-3, role: controlplane, address: 192.168.1.13}
      - {name: node-1.example.net, role: worker, address: 192.168.1.131}
    nodes:
    - {name: cp-1, role: controlplane, address: 192.168.1.121, replaces: master-1, cores: 4, memory: 8192}
    - {name: cp-2, role: controlplane, address: 192.168.1.122, replaces: master-2, cores: 4, memory: 8192}
    - {name: cp-3, role: controlplane, address: 192.168.1.123, replaces: master-3, cores: 4, memory: 8192}
    - {name: worker-1, role: worker, address: 192.168.1.131, replaces: node-1.example.net, cores: 4, memory: 8192}
