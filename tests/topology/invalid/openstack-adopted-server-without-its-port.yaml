# nodes[1].port: is required to adopt worker-01; set it to the port that `openstack port list --server ID` shows
# nodes[1].volumes.local.adopt: is required to adopt worker-01 unchanged, or a new volume would be attached; set the existing volume's ID (`openstack server volume list ID`), or add the volume later
config:
  talos-stacks:cluster:
    name: demo
    versions: default
    network: {nodes: 10.20.0.0/24, gateway: 10.20.0.1}
    platform:
      kind: openstack
      authUrl: https://cloud.example.net:5000/v3
      region: RegionOne
      applicationCredential: 0d5c1f6be2a44d7c8f0f3c9a7b6e5d41
      externalNetwork: 6c0c0f0a-53a2-4b0e-9d0e-0d6f5f0b7c15
    nodes:
    - {name: cp-01, role: controlplane, address: 10.20.0.11, flavor: m1.large}
    - {name: worker-01, role: worker, address: 10.20.0.21, flavor: m1.large, adopt: 6c0c0f0a-53a2-4b0e-9d0e-0d6f5f0b7c16, volumes: {local: {size: 100}}}
