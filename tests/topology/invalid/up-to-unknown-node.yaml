# kubeadm.upTo: cp-4 is not a node that joins the cluster; use one of cp-1, cp-2, worker-1, cp-3 (did you mean "cp-3"?)
config:
  talos-stacks:cluster:
    name: demo
    versions: default
    secrets: {importFrom: pki}
    endpoint: https://k8s.example.net:6443
    network: {nodes: 192.168.1.0/24, gateway: 192.168.1.1, interface: eno1}
    platform: {kind: bare-metal}
    kubeadm:
      upTo: cp-4
      nodes:
      - {name: master-1, role: controlplane, address: 192.168.1.11}
      - {name: master-2, role: controlplane, address: 192.168.1.12}
      - {name: master-3, role: controlplane, address: 192.168.1.13}
      - {name: node-1.example.net, role: worker, address: 192.168.1.21}
    nodes:
    - {name: cp-1, role: controlplane, address: 192.168.1.121, replaces: master-1, installDisk: {serial: S4X1}}
    - {name: cp-2, role: controlplane, address: 192.168.1.122, replaces: master-2, installDisk: {serial: S4X2}}
    - {name: cp-3, role: controlplane, address: 192.168.1.123, replaces: master-3, installDisk: {serial: S4X3}}
    - {name: worker-1, role: worker, address: 192.168.1.21, replaces: node-1.example.net, installDisk: {serial: S4X4}}
