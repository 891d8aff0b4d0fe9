# yaml-language-server: $schema=docs/stack.schema.json
# A cluster on Scaleway: three control plane nodes behind a private load balancer, and two system nodes. No node has a public address.
# `talos-stacks rehearse --stack staging` deploys it to simulated machines at these addresses. Nothing real is changed.
# Before a preview, deploy the stack staging-foundation. Then set the API key that creates the cluster:
#   pulumi config set --secret scalewayAccessKey
#   pulumi config set --secret scalewaySecretKey
# Also set the API key of the cloud controller manager (docs/how-to/scaleway.md#add-load-balancers-and-volumes):
#   pulumi config set --secret scalewayClusterAccessKey
#   pulumi config set --secret scalewayClusterSecretKey
config:
  talos-stacks:cluster:
    name: staging
    versions:
      talos: v1.15.0 # change this to upgrade Talos
      kubernetes: v1.36.8
      contract: v1.15 # the config format; only `talos-stacks raise-contract` changes it
    apiServer: { loadBalancers: [172.16.20.5] } # the Kubernetes API is at https://172.16.20.5:6443
    network:
      nodes: 172.16.20.0/24 # Scaleway reserves the first two and last two addresses
      discovery: false
    images:
      default: { extensions: [siderolabs/gvisor, siderolabs/kata-containers] }
    # To replace Flannel with Cilium and add the CSI driver, follow this example before the first update:
    # docs/how-to/manifests.md#example-cilium-and-storage-on-scaleway
    manifests:
      folders: [scaleway, runtime-classes] # the cloud controller manager, and RuntimeClasses for gVisor and Kata
    platform:
      kind: scaleway
      project: 2b6f0c1e-94d7-4f0a-8a35-5c1d7e9b2f40
      zone: fr-par-1
      foundation: staging-foundation # Pulumi.staging-foundation.yaml provides the private network and gateway
      gateway: { address: 203.0.113.10 }
      talosApi: { open: during-up } # the gateway forwards ports to the nodes only during a command; for kubectl, add kubernetesApi: { open: true }
      loadBalancer: LB-S
    firewall: # also protects a new node until it has its config
      talosApi: [198.51.100.7/32] # the public addresses that you and your CI connect from
      kubernetesApi: [198.51.100.7/32]
      workloads: { load-balancers: { tcp: [node-ports] } } # for Services of type LoadBalancer
    # These Instance types need an account with a verified identity (docs/how-to/scaleway.md#requirements).
    nodes: # system nodes run cluster add-ons; add nodes with `role: worker` for your own workloads
      - { name: staging-controlplane-01, role: controlplane, address: 172.16.20.11, type: PRO2-XXS }
      - { name: staging-controlplane-02, role: controlplane, address: 172.16.20.12, type: PRO2-XXS }
      - { name: staging-controlplane-03, role: controlplane, address: 172.16.20.13, type: PRO2-XXS }
      - { name: staging-system-01, role: system, address: 172.16.20.21, type: PRO2-XS, ephemeral: { size: 100 } }
      - { name: staging-system-02, role: system, address: 172.16.20.22, type: PRO2-XS, ephemeral: { size: 100 } }
