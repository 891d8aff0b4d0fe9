# platform.talosApi.open: true does not forward to the machines of the kubeadm cluster; remove it, and run from a host that can reach the private addresses
config:
  talos-stacks:cluster:
    name: demo
    versions: default
    secrets: {importFrom: pki}
    endpoint: https://k8s.example.net:6443
    network: {nodes: 172.16.20.0/24, gateway: 172.16.20.2}
    platform:
      kind: scaleway
      project: 2b6f0c1e-94d7-4f0a-8a35-5c1d7e9b2f40
      zone: fr-par-1
      gateway: {address: 203.0.113.10, ip: 9d3e5a72-1c48-4b6f-b0d9-e27a6c8f4513}
      talosApi: {open: true}
    kubeadm:
      nodes:
      - {name: master-1, role: controlplane, address: 172.16.20.31}
    nodes:
    - {name: cp-01, role: controlplane, address: 172.16.20.11, type: PRO2-XXS, replaces: master-1}
