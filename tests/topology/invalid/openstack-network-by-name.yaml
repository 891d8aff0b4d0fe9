# platform.externalNetwork: public is not an OpenStack ID; use the ID that `openstack ... list` shows, because names are not unique
config:
  talos-stacks:cluster:
    name: demo
    versions: default
    network: {nodes: 10.20.0.0/24, gateway: 10.20.0.1, vip: 10.20.0.5}
    platform: {kind: openstack, authUrl: 'https://cloud.example.net:5000/v3', region: RegionOne, applicationCredential: 0d5c1f6be2a44d7c8f0f3c9a7b6e5d41,
      externalNetwork: public}
    nodes:
    - {name: cp-01, role: controlplane, address: 10.20.0.11, flavor: m1.large}
    - {name: worker-01, role: worker, address: 10.20.0.21, flavor: m1.large}
