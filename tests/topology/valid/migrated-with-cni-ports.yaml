config:
  talos-stacks:cluster:
    name: demo
    versions: default
    secrets: {importFrom: pki}
    imported: true
    endpoint: https://k8s.example.net:6443
    network: {nodes: 192.168.1.0/24, gateway: 192.168.1.1, interface: eno1, cni: none, cniPorts: {udp: [8472]}}
    platform: {kind: bare-metal}
    nodes:
    - {name: cp-1, role: controlplane, address: 192.168.1.121, installDisk: {serial: S4X1}}
    - {name: worker-1, role: worker, address: 192.168.1.21, installDisk: {serial: S4X4}}
