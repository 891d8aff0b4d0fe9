# nodes[0].replaces: master-1 is not in kubeadm.nodes; remove it: the stack has no kubeadm section
config:
  talos-stacks:cluster:
    name: demo
    versions: default
    secrets: {importFrom: pki}
    endpoint: https://k8s.example.net:6443
    network: {nodes: 192.168.1.0/24, gateway: 192.168.1.1, interface: eno1}
    platform: {kind: bare-metal}
    nodes:
    - {name: cp-1, role: controlplane, address: 192.168.1.121, replaces: master-1, installDisk: {serial: S4X1}}
    - {name: cp-2, role: controlplane, address: 192.168.1.122, installDisk: {serial: S4X2}}
    - {name: cp-3, role: controlplane, address: 192.168.1.123, installDisk: {serial: S4X3}}
    - {name: worker-1, role: worker, address: 192.168.1.21, installDisk: {serial: S4X4}}
