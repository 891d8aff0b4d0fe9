# yaml-language-server: $schema=docs/stack.schema.json
# Migrates a kubeadm cluster on OpenStack to Talos in place, one machine at a time (docs/how-to/migrate-from-kubeadm.md).
# `talos-stacks rehearse --stack takeover` simulates the whole migration. The lab creates the old cluster with the real kubeadm.
# Before a preview, set the application credential's secret: pulumi config set --secret openstackSecret
# Also store the old cluster's CAs and keys with `talos-stacks kubeadm import`, which sets the secret machineSecrets.
config:
  talos-stacks:cluster:
    name: takeover
    versions:
      talos: v1.15.0 # its etcd can join etcd 3.6, which kubeadm runs from Kubernetes v1.34
      kubernetes: v1.35.4 # the running version; upgrade after the migration
      contract: v1.13 # the format of the patches that `kubeadm transcribe` writes; raise it after the migration
    secrets: { importFrom: machineSecrets } # the existing CAs and keys, stored by `talos-stacks kubeadm import`
    imported: true # the cluster is older than this stack
    endpoint: https://k8s.example.net:6443 # the endpoint that clients already use
    network:
      nodes: 10.30.0.0/24
      gateway: 10.30.0.1
      nameservers: [10.30.0.1]
      cni: none # keep the existing CNI and kube-proxy
      kubeProxy: false
    apiServer:
      certSANs: [127.0.0.1, localhost]
      loadBalancers: [10.30.0.5]
      encryption: reads # the kubeadm API servers could not decrypt Secrets; enable it later (docs/how-to/migrate-from-kubeadm.md#enable-encryption-at-rest)
    platform:
      kind: openstack
      authUrl: https://cloud.example.net:5000/v3
      region: RegionOne
      applicationCredential: 0d5c1f6be2a44d7c8f0f3c9a7b6e5d41
      network: { id: 8d1f3a50-7c46-4b0e-9d0e-0d6f5f0b7c11, subnet: 8d1f3a50-7c46-4b0e-9d0e-0d6f5f0b7c12 }
      loadBalancerPool: 8d1f3a50-7c46-4b0e-9d0e-0d6f5f0b7c13
    backup: # an etcd snapshot is taken before the first node joins
      to: s3://backups/takeover
    waivers:
      - { check: open-security-groups, reason: a firewall follows once the old machines are gone }
    kubeadm:
      nodes: # with a server ID, the update stops the machine itself
        - { name: master-1, role: controlplane, address: 10.30.0.11, server: 8d1f3a50-7c46-4b0e-9d0e-0d6f5f0b7c21 }
        - { name: master-2, role: controlplane, address: 10.30.0.12, server: 8d1f3a50-7c46-4b0e-9d0e-0d6f5f0b7c22 }
        - { name: master-3, role: controlplane, address: 10.30.0.13, server: 8d1f3a50-7c46-4b0e-9d0e-0d6f5f0b7c23 }
        - { name: node-1, role: worker, address: 10.30.0.21, server: 8d1f3a50-7c46-4b0e-9d0e-0d6f5f0b7c24 }
        - { name: node-2, role: worker, address: 10.30.0.22, server: 8d1f3a50-7c46-4b0e-9d0e-0d6f5f0b7c25 }
      waivers:
        - { check: clock, reason: all servers follow the time servers of the cloud }
        - { check: node-ports, reason: all servers share a subnet and its security groups }
        - { check: endpoint-health, reason: the monitor of the pool opens a connection and asks nothing }
    nodes: # control plane nodes with new addresses join before the old ones are removed
      - { name: takeover-controlplane-01, role: controlplane, address: 10.30.0.31, flavor: m1.large, replaces: master-1 }
      - { name: takeover-controlplane-02, role: controlplane, address: 10.30.0.32, flavor: m1.large, replaces: master-2 }
      - { name: takeover-controlplane-03, role: controlplane, address: 10.30.0.33, flavor: m1.large, replaces: master-3 }
      - name: takeover-worker-01 # reuses the old machine's address and port
        role: worker
        address: 10.30.0.21
        port: 8d1f3a50-7c46-4b0e-9d0e-0d6f5f0b7c31
        flavor: m1.xlarge
        replaces: node-1
      - { name: takeover-worker-02, role: worker, address: 10.30.0.22, flavor: m1.xlarge, replaces: node-2 }
