# platform.externalNetwork: is required for the new network to reach the Image Factory; set the external network's ID, or set platform.network
config:
  talos-stacks:cluster:
    name: demo
    versions: default
    network: {nodes: 10.20.0.0/24, gateway: 10.20.0.1, vip: 10.20.0.5}
    platform: {kind: openstack, authUrl: 'https://cloud.example.net:5000/v3', region: RegionOne, applicationCredential: 0d5c1f6be2a44d7c8f0f3c9a7b6e5d41}
    nodes:
    - {name: cp-01, role: controlplane, address: 10.20.0.11, flavor: m1.large}
    - {name: worker-01, role: worker, address: 10.20.0.21, flavor: m1.large}
