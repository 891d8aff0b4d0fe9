# kubeadm.nodes[1].server: 6c0c0f0a-53a2-4b0e-9d0e-0d6f5f0b7c11 already belongs to another machine; use this machine's server ID
config:
  talos-stacks:cluster:
    name: demo
    versions: default
    secrets: {importFrom: pki}
    endpoint: https://k8s.example.net:6443
    network: {nodes: 10.20.0.0/24, gateway: 10.20.0.1}
    platform: {kind: openstack, authUrl: 'https://cloud.example.net:5000/v3', region: RegionOne, applicationCredential: 0d5c1f6be2a44d7c8f0f3c9a7b6e5d41,
      network: {id: 6c0c0f0a-53a2-4b0e-9d0e-0d6f5f0b7c21, subnet: 6c0c0f0a-53a2-4b0e-9d0e-0d6f5f0b7c22}}
    kubeadm:
      nodes:
      - {name: master-1, role: controlplane, address: 10.20.0.51, server: 6c0c0f0a-53a2-4b0e-9d0e-0d6f5f0b7c11}
      - {name: old-1, role: worker, address: 10.20.0.61, server: 6c0c0f0a-53a2-4b0e-9d0e-0d6f5f0b7c11}
    nodes:
    - {name: cp-01, role: controlplane, address: 10.20.0.11, flavor: m1.large, replaces: master-1}
    - {name: worker-01, role: worker, address: 10.20.0.21, flavor: m1.large, replaces: old-1}
