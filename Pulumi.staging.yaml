# yaml-language-server: $schema=docs/stack.schema.json
# A cluster on Scaleway: three control plane nodes behind a private load balancer, and two system nodes. No node has a public address.
# `talos-stacks rehearse --stack staging` deploys it to simulated machines at these addresses. Nothing real is changed.
config:
  talos-stacks:cluster:
    name: staging
    versions:
      talos: v1.14.9 # change this to upgrade Talos
      kubernetes: v1.36.8
      contract: v1.14 # the config format; only `talos-stacks raise-contract` changes it
    secrets: { generate: true }
    endpoint: https://172.16.20.5:6443
    apiServer: { loadBalancers: [172.16.20.5] }
    network:
      nodes: 172.16.20.0/24 # Scaleway reserves the first two and last two addresses
      discovery: false
#      cni: none # the charts below install Cilium
    images:
      default: { extensions: [siderolabs/gvisor, siderolabs/kata-containers] }
    manifests:
      folders: [scaleway, runtime-classes] # the cloud controller manager, and RuntimeClasses for gVisor and Kata
# To replace Flannel with Cilium and add the CSI driver, uncomment the indented lines here and above before the first `up`.
# Then run `talos-stacks manifests update --stack staging` to download the charts and render them into files to commit.
#      charts:
#        cilium:
#          repository: https://helm.cilium.io
#          version: 1.20.5
#          digest: sha256:0c7592eb75179ecf46dd3ec22145916f0164c4401214ea15afb5b230b1d11a21
#          values:
#            ipam: { mode: kubernetes }
#            kubeProxyReplacement: true
#            socketLB: { hostNamespaceOnly: true } # without it, gVisor and Kata pods reach no Service
#            k8sServiceHost: localhost # KubePrism, which works before any Service does
#            k8sServicePort: 7445
#            cgroup: { autoMount: { enabled: false }, hostRoot: /sys/fs/cgroup }
#            securityContext:
#              capabilities:
#                ciliumAgent: [CHOWN, KILL, NET_ADMIN, NET_RAW, IPC_LOCK, SYS_ADMIN, SYS_RESOURCE, DAC_OVERRIDE, FOWNER, SETGID, SETUID]
#                cleanCiliumState: [NET_ADMIN, SYS_ADMIN, SYS_RESOURCE]
#            hubble: { enabled: false }
#        scaleway-csi:
#          repository: https://helm.scw.cloud
#          version: 0.2.1
#          digest: sha256:3625a94c60e773a097dcbf9c91439e4f230449e15eb6b1d9c90f23343764c15b
#          values: # every node here is tainted, and the chart tolerates nothing by default
#            controller:
#              scaleway: { existingSecretName: scaleway-secret }
#              tolerations: [{ key: CriticalAddonsOnly, operator: Exists }]
#            node: { tolerations: [{ operator: Exists }] }
    platform:
      kind: scaleway # set scalewayAccessKey and scalewaySecretKey with: talos-stacks pulumi config set --secret
      project: 2b6f0c1e-94d7-4f0a-8a35-5c1d7e9b2f40
      zone: fr-par-1
      foundation: staging-foundation # Pulumi.staging-foundation.yaml provides the private network and gateway
      gateway: { address: 203.0.113.10 }
      talosApi: { open: during-up } # the gateway forwards ports to the nodes while `talos-stacks up` runs; kubectl needs true or a VPN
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
