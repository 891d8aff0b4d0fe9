# yaml-language-server: $schema=docs/stack.schema.json
# Production on bare metal across three routed sites. dc1 and dc2 run the workloads, and dc3 is the quorum tiebreaker.
# `talos-stacks rehearse --stack prod` deploys it to 13 simulated machines at these addresses. Nothing real is changed.
config:
  talos-stacks:cluster:
    name: prod
    versions:
      talos: v1.15.0 # change this to upgrade Talos
      kubernetes: v1.36.8
      contract: v1.15 # the config format; only `talos-stacks raise-contract` changes it
    # A layer-2 VIP cannot cross a router, so this name resolves to load balancers in front of the API.
    endpoint: https://k8s.prod.example.internal:6443
    network:
      nodes: [10.10.1.0/24, 10.10.2.0/24, 10.10.3.0/24]
      cni: none # Cilium is installed afterward, and also replaces kube-proxy
      podSubnets: [10.244.0.0/16]
      serviceSubnets: [10.96.0.0/12]
      # The hosted discovery service would see every node's addresses, and the sites reach the Internet only by proxy.
      # Without discovery, KubePrism uses only the endpoint, which is the load balancers.
      discovery: false
    zones:
      dc1:
        network: 10.10.1.0/24
        gateway: 10.10.1.1
        nameservers: [10.10.1.2, 10.10.1.3]
        timeServers: [ntp1.dc1.example.internal, ntp2.dc1.example.internal]
        proxy:
          http: http://proxy.dc1.example.internal:3128
          https: http://proxy.dc1.example.internal:3128
          noProxy: [.example.internal]
        registryMirrors:
          docker.io: [https://docker.registry.dc1.example.internal]
          ghcr.io: [https://ghcr.registry.dc1.example.internal]
          registry.k8s.io: [https://k8s.registry.dc1.example.internal]
        storage: true
      dc2:
        network: 10.10.2.0/24
        gateway: 10.10.2.1
        nameservers: [10.10.2.2, 10.10.2.3]
        timeServers: [ntp1.dc2.example.internal, ntp2.dc2.example.internal]
        proxy:
          http: http://proxy.dc2.example.internal:3128
          https: http://proxy.dc2.example.internal:3128
          noProxy: [.example.internal]
        registryMirrors:
          docker.io: [https://docker.registry.dc2.example.internal]
          ghcr.io: [https://ghcr.registry.dc2.example.internal]
          registry.k8s.io: [https://k8s.registry.dc2.example.internal]
        storage: true
      dc3: # the tiebreaker site: one control plane node, one storage vote and no registry mirror
        network: 10.10.3.0/24
        gateway: 10.10.3.1
        nameservers: [10.10.3.2]
        timeServers: [ntp1.dc3.example.internal]
        proxy:
          http: http://proxy.dc3.example.internal:3128
          https: http://proxy.dc3.example.internal:3128
          noProxy: [.example.internal]
        registryMirrorsOf: dc1
        storage: true
    apiServer:
      loadBalancers: [10.10.100.11, 10.10.100.12]
      oidc: # Entra ID. Unlike an email address, oid never changes and is never reassigned.
        issuer: https://login.microsoftonline.com/6d1f2c1e-5b0a-4c57-9a43-0e7c2b9d4f10/v2.0
        clientId: 0b8f6a52-93c4-4e0d-8d3a-7f21c5e6a9b4
        usernameClaim: oid
        usernamePrefix: "entra:"
        groupsClaim: groups
        groupsPrefix: "entra:"
    kubelet:
      # metrics-server needs kubelet serving certificates that the cluster CA has signed.
      servingCertificates: { approver: v0.12.1, metricsServer: v0.9.1 }
    # With Cilium's kube-proxy replacement, NodePorts bypass this firewall. Restrict them on the routers.
    # Ceph on the host network and node-exporter need `workloads` here (docs/how-to/networking.md#firewall).
    firewall: # ingress to the nodes; required traffic between nodes is always allowed
      talosApi: [10.10.200.0/24] # operators, and the hosts that run Pulumi
      kubernetesApi: [10.10.200.0/24]
      kubelet: [10.10.210.0/28] # monitoring
    images:
      default: { extensions: [siderolabs/intel-ucode, siderolabs/intel-ice-firmware] }
    rollout:
      workersAtOnce: 2 # set 1 unless every Ceph pool's failureDomain is the zone; Rook drains one domain at a time
    platform:
      kind: bare-metal
      link: # an LACP bond of two ports, with the node network as a VLAN on it
        name: bond0
        mtu: 9000
        bond:
          mode: 802.3ad
          members: ["0000:18:00.0", "0000:18:00.1"]
          xmitHashPolicy: layer3+4
          lacpRate: fast
        vlan: { id: 110, mtu: 1500 }
      volumes:
        local: { disk: local, filesystem: xfs, minSize: 500GiB } # /var/mnt/local on every worker
    # Disks that are not listed here, including those of the storage cluster, are never touched.
    nodes:
      - name: cp-01
        role: controlplane
        zone: dc1
        address: 10.10.1.11
        disks:
          system: { busPath: /pci0000:00/0000:00:17.0/ata1/host0/target0:0:0/0:0:0:0 }
        installDisk: system
      - name: worker-01
        role: worker
        zone: dc1
        address: 10.10.1.21
        disks:
          system: { busPath: /pci0000:00/0000:00:17.0/ata1/host0/target0:0:0/0:0:0:0 }
          local: { busPath: /pci0000:c0/0000:c0:01.1/0000:c1:00.0/nvme }
        installDisk: system
      - name: worker-02
        role: worker
        zone: dc1
        address: 10.10.1.22
        disks:
          system: { busPath: /pci0000:00/0000:00:17.0/ata1/host0/target0:0:0/0:0:0:0 }
          local: { busPath: /pci0000:c0/0000:c0:01.1/0000:c1:00.0/nvme }
        installDisk: system
      - name: worker-03
        role: worker
        zone: dc1
        address: 10.10.1.23
        disks:
          system: { busPath: /pci0000:00/0000:00:17.0/ata1/host0/target0:0:0/0:0:0:0 }
          local: { busPath: /pci0000:c0/0000:c0:01.1/0000:c1:00.0/nvme }
        installDisk: system
      - name: worker-04
        role: worker
        zone: dc1
        address: 10.10.1.24
        disks:
          system: { busPath: /pci0000:00/0000:00:17.0/ata1/host0/target0:0:0/0:0:0:0 }
          local: { busPath: /pci0000:c0/0000:c0:01.1/0000:c1:00.0/nvme }
        installDisk: system
      - name: worker-05
        role: worker
        zone: dc1
        address: 10.10.1.25
        disks:
          system: { busPath: /pci0000:00/0000:00:17.0/ata1/host0/target0:0:0/0:0:0:0 }
          local: { busPath: /pci0000:c0/0000:c0:01.1/0000:c1:00.0/nvme }
        installDisk: system
      - name: cp-02
        role: controlplane
        zone: dc2
        address: 10.10.2.11
        disks:
          system: { busPath: /pci0000:00/0000:00:17.0/ata1/host0/target0:0:0/0:0:0:0 }
        installDisk: system
      - name: worker-06
        role: worker
        zone: dc2
        address: 10.10.2.21
        disks:
          system: { busPath: /pci0000:00/0000:00:17.0/ata1/host0/target0:0:0/0:0:0:0 }
          local: { busPath: /pci0000:c0/0000:c0:01.1/0000:c1:00.0/nvme }
        installDisk: system
      - name: worker-07
        role: worker
        zone: dc2
        address: 10.10.2.22
        disks:
          system: { busPath: /pci0000:00/0000:00:17.0/ata1/host0/target0:0:0/0:0:0:0 }
          local: { busPath: /pci0000:c0/0000:c0:01.1/0000:c1:00.0/nvme }
        installDisk: system
      - name: worker-08
        role: worker
        zone: dc2
        address: 10.10.2.23
        disks:
          system: { busPath: /pci0000:00/0000:00:17.0/ata1/host0/target0:0:0/0:0:0:0 }
          local: { busPath: /pci0000:c0/0000:c0:01.1/0000:c1:00.0/nvme }
        installDisk: system
      - name: worker-09
        role: worker
        zone: dc2
        address: 10.10.2.24
        disks:
          system: { busPath: /pci0000:00/0000:00:17.0/ata1/host0/target0:0:0/0:0:0:0 }
          local: { busPath: /pci0000:c0/0000:c0:01.1/0000:c1:00.0/nvme }
        installDisk: system
      - name: worker-10
        role: worker
        zone: dc2
        address: 10.10.2.25
        disks:
          system: { busPath: /pci0000:00/0000:00:17.0/ata1/host0/target0:0:0/0:0:0:0 }
          local: { busPath: /pci0000:c0/0000:c0:01.1/0000:c1:00.0/nvme }
        installDisk: system
      - name: cp-03
        role: controlplane
        zone: dc3
        address: 10.10.3.11
        disks:
          system: { busPath: /pci0000:00/0000:00:17.0/ata1/host0/target0:0:0/0:0:0:0 }
        installDisk: system
        link: # a different server model, whose ports have other bus paths
          name: bond0
          mtu: 9000
          bond:
            mode: 802.3ad
            members: ["0000:3b:00.0", "0000:3b:00.1"]
            xmitHashPolicy: layer3+4
            lacpRate: fast
          vlan: { id: 130, mtu: 1500 }
