# nodes[0].name: master-1 is also the name of kubeadm machine 192.168.1.11, whose etcd member would be removed; use another name, or the address 192.168.1.11
config:
  talos-stacks:cluster:
    name: demo
    versions: default
    secrets: {importFrom: pki}
    endpoint: https://k8s.example.net:6443
    network: {nodes: 192.168.1.0/24, gateway: 192.168.1.1, interface: eno1}
    platform: {kind: bare-metal}
    kubeadm:
      nodes:
      - {name: master-1, role: controlplane, address: 192.168.1.11}
      - {name: master-2, role: controlplane, address: 192.168.1.12}
      - {name: master-3, role: controlplane, address: 192.168.1.13}
      - {name: node-1.example.net, role: worker, address: 192.168.1.21}
    nodes:
    - {name: master-1, role: controlplane, address: 192.168.1.121, replaces: master-1, installDisk: {serial: S4X1}}
    - {name: cp-2, role: controlplane, address: 192.168.1.122, replaces: master-2, installDisk: {serial: S4X2}}
    - {name: cp-3, role: controlplane, address: 192.168.1.123, replaces: master-3, installDisk: {serial: S4X3}}
    - {name: worker-1, role: worker, address: 192.168.1.21, replaces: node-1.example.net, installDisk: {serial: S4X4}}
