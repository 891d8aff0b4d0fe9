# yaml-language-server: $schema=docs/stack.schema.json
# A cluster on OpenStack: three control plane nodes on separate hosts behind a VIP, and two workers with data volumes.
# `talos-stacks rehearse --stack openstack` deploys it to simulated machines at these addresses. Nothing real is changed.
# Before a preview, set the application credential's secret: pulumi config set --secret openstackSecret
config:
  talos-stacks:cluster:
    name: openstack
    versions:
      talos: v1.15.0 # change this to upgrade Talos
      kubernetes: v1.36.8
      contract: v1.15 # the config format; only `talos-stacks raise-contract` changes it
    network:
      nodes: 10.20.0.0/24
      gateway: 10.20.0.1
      nameservers: [1.1.1.1, 8.8.8.8] # the router does not answer DNS queries
      vip: 10.20.0.5 # the Kubernetes API is at https://10.20.0.5:6443
    images:
      default: { extensions: [siderolabs/qemu-guest-agent] }
    platform:
      kind: openstack
      authUrl: https://cloud.example.net:5000/v3
      region: RegionOne
      applicationCredential: 0d5c1f6be2a44d7c8f0f3c9a7b6e5d41
      externalNetwork: 5f0e7c52-3b1d-4d43-9c55-2f1d8c1e7a90
      bootVolume: { size: 40 }
      # This stack needs a route to 10.20.0.0/24. Without one, see docs/how-to/openstack.md#reach-the-nodes
    # An address belongs to a port, so a node keeps its address when its server is replaced.
    nodes:
      - { name: openstack-controlplane-01, role: controlplane, address: 10.20.0.11, flavor: m1.large }
      - { name: openstack-controlplane-02, role: controlplane, address: 10.20.0.12, flavor: m1.large }
      - { name: openstack-controlplane-03, role: controlplane, address: 10.20.0.13, flavor: m1.large }
      - { name: openstack-worker-01, role: worker, address: 10.20.0.21, flavor: m1.xlarge, volumes: { data: { size: 100 } } }
      - { name: openstack-worker-02, role: worker, address: 10.20.0.22, flavor: m1.xlarge, volumes: { data: { size: 100 } } }
