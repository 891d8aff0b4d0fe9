# versions.talos: v1.16.0 is untested, so no kubeadm machine is given up for it; migrate to Talos v1.15, remove `kubeadm`, and then upgrade
config:
  talos-stacks:cluster:
    name: demo
    versions: {talos: v1.16.0, kubernetes: v1.36.2, contract: v1.13, allowUntested: true}
    secrets: {importFrom: pki}
    endpoint: https://k8s.example.net:6443
    network: {nodes: 192.168.1.0/24, gateway: 192.168.1.1, interface: eno1}
    apiServer: {encryption: reads}
    platform: {kind: bare-metal}
    backup: {recipients: [age1ql3z7hjy54pw3hyww5ayyfg7zqgvc7w3j2elw8zmrj2kg5sfn9aqmcac8p], to: "s3://backups/demo"}
    kubeadm:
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
