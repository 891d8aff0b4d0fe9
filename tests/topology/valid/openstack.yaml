config:
  talos-stacks:cluster:
    name: demo
    versions: default
    network: {nodes: 10.20.0.0/24, gateway: 10.20.0.1, vip: 10.20.0.5}
    platform: {kind: openstack, authUrl: 'https://cloud.example.net:5000/v3', region: RegionOne, applicationCredential: 0d5c1f6be2a44d7c8f0f3c9a7b6e5d41,
      externalNetwork: 5f0e7c52-3b1d-4d43-9c55-2f1d8c1e7a90}
    nodes:
    - {name: cp-01, role: controlplane, address: 10.20.0.11, flavor: m1.large}
    - {name: worker-01, role: worker, address: 10.20.0.21, flavor: m1.large}
