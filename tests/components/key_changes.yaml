# For each platform, a cluster that sets every stack file key, and the changed values that the test cannot derive itself.
# By default it negates a boolean, increments a number, and removes any other value.
# every_key.py adds the versions and their changes.
links: &links
  bond5:
    bond: {mode: 802.3ad, members: ["0000:20:00.0", "0000:20:00.1", "0000:20:00.2"], xmitHashPolicy: layer3+4, lacpRate: fast, miimon: 100}
    addresses: [10.20.0.12/24, 10.22.0.12/24]
    dhcp: false
    routes: [{to: 10.21.0.0/16, via: 10.20.0.1}]
    mtu: 9000
    vlans: [{id: 30, addresses: [10.30.0.12/24, 10.32.0.12/24], dhcp: false, routes: [{to: 10.31.0.0/16, via: 10.30.0.1}], mtu: 1500}]
  br0: {bridge: {ports: [dummy0, dummy1], stp: true}}
  dummy0: {dummy: true}
  dummy1: {dummy: true}

stack:
  name: demo
  architecture: amd64
  secrets: {importFrom: secrets.yaml}
  imported: true
  endpoint: https://k8s.example.net:6443
  network:
    nodes: [10.10.1.0/24, 10.10.2.0/24, 10.10.3.0/24]
    gateway: 10.10.1.1
    nameservers: [10.10.1.2]
    timeServers: [time.example.net]
    proxy: {http: http://proxy.example.net:3128, https: http://proxy.example.net:3128, noProxy: [.example.net]}
    registryMirrors: {ghcr.io: [https://ghcr.example.net]}
    cni: flannel
    cniPorts: {tcp: [179], udp: [4789, 8472], ipip: false}
    kubeProxy: true
    podSubnets: [10.244.0.0/16]
    serviceSubnets: [10.96.0.0/12]
    dnsDomain: corp.example
    discovery: true
    exactAddresses: false
  apiServer:
    certSANs: [api.example.net]
    loadBalancers: [10.10.100.11]
    oidc: {issuer: https://login.example.net, clientId: kubernetes, usernameClaim: oid, usernamePrefix: "a:", groupsClaim: groups, groupsPrefix: "b:", extraScopes: [groups]}
    encryption: writes
  remoteAccess: {talosEndpoints: [vpn-1.example.net, "vpn-2.example.net:50001"], kubernetesUrl: "https://vpn.example.net:6443"}
  talosAccess: {on-call: "os:operator"}
  kubelet: {servingCertificates: {approver: v0.10.0, metricsServer: v0.8.1}}
  firewall: {talosApi: [10.10.200.0/24], kubernetesApi: [0.0.0.0/0], kubelet: [10.10.210.0/28],
    workloads: {web: {tcp: [http, https], udp: [443], sources: [10.10.220.0/24]}}}
  imageFactory: https://factory.example.net
  manifests:
    folders: [runtime-classes]
    gitops: {tool: flux, repository: ssh://git@git.example.net/clusters, path: demo, revision: main, knownHosts: [git.example.net ssh-ed25519 AAAA], prune: false}
  images:
    default: {}
    own: {extensions: [siderolabs/iscsi-tools, siderolabs/util-linux-tools], extraKernelArgs: [quiet], secureBoot: false, overlay: {image: siderolabs/sbc-raspberrypi, name: rpi_generic, options: {a: 1}}}
  zones:
    a: {network: 10.10.1.0/24, registryMirrors: {docker.io: [https://docker.example.net]}, storage: true}
    b: {network: 10.10.2.0/24, gateway: 10.10.2.1, registryMirrorsOf: a, storage: true}
    c:
      network: 10.10.3.0/24
      gateway: 10.10.3.1
      nameservers: [10.10.3.2]
      timeServers: [time3.example.net]
      proxy: {http: http://proxy3.example.net:3128, https: http://proxy3.example.net:3128, noProxy: [.three.example.net]}
      storage: true
      data: {floor: 3}
  allowSchedulingOnControlPlanes: false
  bootstrapNode: cp-01
  bootstrap: {recoverFrom: one.db.age}
  rollout:
    applyMode: auto
    rebootMode: default
    workersAtOnce: 1
    soak: 0
    timeout: 600
    healthChecks:
    - {preset: longhorn, enabled: true, holdFor: 10}
    - {apiVersion: apps/v1, kind: StatefulSet, namespace: kafka, name: broker, labelSelector: {app: kafka}, expr: status.readyReplicas == spec.replicas, heartbeat: status.reportedAt, holdFor: 10}
    healthCheckTimeout: 7200
    workloadCheck: {enabled: true, excludeNamespaces: [ci], timeout: 900}
    hooks: {beforeRollout: [echo], beforeNode: [echo], afterNode: [echo], afterRollout: [echo], secrets: {WEBHOOK: diskPassphrase}, timeout: 600}
    tryTimeout: 120
    drain: {timeout: 300, onTimeout: stop, loadBalancerDelay: 30}
    reset: {systemLabelsToWipe: [STATE, EPHEMERAL], reboot: true}
    staged: false
    acceptQuorumLoss: false
    acceptUnreadableSecrets: false
  backup: {recipients: [age1ql3z7hjy54pw3hyww5ayyfg7zqgvc7w3j2elw8zmrj2kg5sfn9aqmcac8p], to: s3://backups/demo, endpoint: https://s3.example.net, region: north}
  data: {owner: platform}
  waivers: []
  nodes:
    - {name: cp-01, role: controlplane, zone: a, address: 10.10.1.111}
    - {name: cp-02, role: controlplane, zone: b, address: 10.10.2.112}
    - {name: cp-03, role: controlplane, zone: c, address: 10.10.3.113}
    - {name: worker-01, role: worker, zone: c, address: 10.10.3.21, image: own, retire: false, hold: false, diskEncryption: {tpm: false, kms: https://kms.example.net, nodeID: true, passphrase: diskPassphrase}, data: {rack: 4}, otherLinks: {<<: *links, storage: {port: {mac: BC:24:11:00:00:09, busPath: "0000:19:00.0", driver: ixgbe}}}}

platforms:
  bare-metal:
    platform:
      link: &link
        name: bond0
        mtu: 9000
        bond: {mode: 802.3ad, members: ["0000:18:00.0", "0000:18:00.1", "0000:18:00.2"], xmitHashPolicy: layer3+4, lacpRate: fast, miimon: 100}
        vlan: {id: 110, mtu: 1500}
      volumes: {local: {disk: local, filesystem: xfs, minSize: 500GiB, roles: [worker], retire: false}}
    node: {installDisk: {path: /dev/disk/by-id/one}}
    worker:
      link: {<<: *link, name: bond1}
      disks: {local: {busPath: /pci0000:00/two, serial: "2", wwid: naa.2, uuid: two, path: /dev/disk/by-id/two, model: two, type: nvme}}
      installDisk: {busPath: /pci0000:00/one, serial: "1", wwid: naa.1, uuid: one, model: one, type: ssd}
  proxmox:
    platform:
      endpoint: https://pve.example.net:8006
      insecure: false
      host: pve
      datastore: local-lvm
      imageDatastore: nfs
      sharedDatastores: [nfs]
      imageFormat: qcow2
      bridge: vmbr0
      vlan: 20
      dhcp: false
      pool: talos
      cpu: host
      scsiController: virtio-scsi-pci
      pciMappings: [gpu0, gpu1]
      diskCache: writeback
      onBoot: true
      smbiosSerial: true
    network: {interface: eth0}
    node: {cores: 4, memory: 8192}
    worker:
      interface: eth0
      diskSize: 32
      vmId: 500
      host: pve2
      cpu: x86-64-v3
      scsiController: virtio-scsi-single
      tpm: false
      bios: ovmf
      otherLinks: *links
      networkDevices: [{bridge: vmbr1, vlan: 40, mac: BC:24:11:00:00:02}]
      pci: [{mapping: gpu0, device: hostpci1, pcie: true, rombar: true, xvga: false}]
      mac: BC:24:11:00:00:01
      volumes: {local: {slot: 1, size: 100, datastore: local-lvm, filesystem: ext4, cache: none, retire: false}}
      datastore: local-zfs
      bridge: vmbr2
      vlan: 30
      diskCache: writethrough
      onBoot: false
      smbiosSerial: false
      ephemeral: {slot: 5, size: 50, datastore: local-lvm, cache: unsafe}
  openstack:
    platform:
      <<: &openstack
        authUrl: https://cloud.example.net:5000/v3
        region: RegionOne
        insecure: false
        imageFormat: qcow2
        availabilityZone: az1
        serverGroups: {controlplane: soft-anti-affinity, worker: anti-affinity}
        bootVolume: {size: 20, type: ssd}
        securityGroups: [6c0c0f0a-53a2-4b0e-9d0e-0d6f5f0b7c13]
        routesPods: false
        loadBalancer: true
        floatingAddress: 203.0.113.10
      user: {name: talos, project: prod, domain: corp}
      network: {id: 6c0c0f0a-53a2-4b0e-9d0e-0d6f5f0b7c11, subnet: 6c0c0f0a-53a2-4b0e-9d0e-0d6f5f0b7c12}
    network: &one {nodes: [10.10.0.0/16]}
    zones: &places
      a: {registryMirrors: {docker.io: [https://docker.example.net]}, storage: true}
      b: {registryMirrorsOf: a, storage: true}
      c: {nameservers: [10.10.3.2], storage: true}
    node: {flavor: m1.large}
    worker:
      availabilityZone: az2
      bootVolume: {size: 40, type: ssd}
      volumes: {local: {size: 100, type: ssd, availabilityZone: nova, filesystem: ext4, retire: false}}
      port: 6c0c0f0a-53a2-4b0e-9d0e-0d6f5f0b7c14
      otherLinks: *links
    instead:
      platform.applicationCredential:
        platform: {<<: *openstack, kind: openstack, applicationCredential: 0d5c1f6be2a44d7c8f0f3c9a7b6e5d41, externalNetwork: 6c0c0f0a-53a2-4b0e-9d0e-0d6f5f0b7c15}
      platform.externalNetwork:
        platform: {<<: *openstack, kind: openstack, user: {name: talos, project: prod}, externalNetwork: 6c0c0f0a-53a2-4b0e-9d0e-0d6f5f0b7c15}
    edits: &wider
      network.nodes: [10.10.0.0/15]
      nodes.*.address: 10.10.3.122
  scaleway:
    platform:
      <<: &scaleway
        project: 2b6f0c1e-94d7-4f0a-8a35-5c1d7e9b2f40
        zone: fr-par-1
        loadBalancer: LB-S
        placementGroups: {controlplane: optional, worker: enforced}
        rootVolume: {size: 30, type: sbs_volume}
        imageBucket: demo-talos
        bootImage: scaleway
      vpc: 6f2c1d7e-5b0a-4c3e-9a41-7d8e2f3b4a01
      gateway: {address: 203.0.113.10, ip: 9d3e5a72-1c48-4b6f-b0d9-e27a6c8f4513, type: VPC-GW-M}
    network: *one
    zones: *places
    node: {type: PRO2-XXS}
    worker:
      rootVolume: {size: 40, type: sbs_volume}
      ephemeral: {size: 100, iops: 15000}
      volumes: {local: {size: 200, iops: 15000, filesystem: ext4}}
      otherLinks: *links
    instead:
      platform.privateNetwork:
        platform: {<<: *scaleway, kind: scaleway, privateNetwork: 6f2c1d7e-5b0a-4c3e-9a41-7d8e2f3b4a02, gateway: {address: 203.0.113.10}}
    edits: *wider

edits:
  name: other
  architecture: arm64
  secrets.importFrom: other.yaml
  endpoint: https://other.example.net:6443
  network.nodes: [10.10.0.0/16]
  network.gateway: 10.10.1.2
  network.cni: none
  network.interface: eth9
  network.podSubnets: [10.200.0.0/16]
  network.serviceSubnets: [10.112.0.0/12]
  apiServer.oidc.issuer: https://other.example.net
  apiServer.oidc.clientId: other
  apiServer.encryption: none
  kubelet.servingCertificates.approver: v0.10.1
  kubelet.servingCertificates.metricsServer: v0.8.2
  firewall.talosApi: [10.10.201.0/24]
  zones.*.network: 10.10.3.0/25
  zones.*.gateway: 10.10.3.2
  zones.*.registryMirrors: {docker.io: [https://other.example.net]}
  manifests.gitops.tool: argocd
  manifests.gitops.repository: ssh://git@git.example.net/other
  manifests.gitops.path: other
  manifests.gitops.revision: refs/tags/v1.0.0
  manifests.gitops.knownHosts: [git.example.net ssh-ed25519 BBBB]
  bootstrapNode: cp-02
  bootstrap.recoverFrom: other.db.age
  rollout.applyMode: staged
  rollout.rebootMode: powercycle
  rollout.drain.onTimeout: continue
  rollout.healthChecks.*.preset: rook-ceph
  rollout.healthChecks.*.apiVersion: apps/v2
  rollout.healthChecks.*.kind: Deployment
  rollout.healthChecks.*.expr: status.readyReplicas > 0
  rollout.reset.systemLabelsToWipe: []
  backup.to: s3://backups/other
  backup.recipients: [age1lggyhqrw2nlhcxprm67z43rta597azn8gknawjehu9d9dl0jq3yqqvfafg]
  nodes.*.name: worker-02
  nodes.*.otherLinks.*.port.mac: BC:24:11:00:00:10
  nodes.*.otherLinks.*.routes.*.to: 10.23.0.0/16
  nodes.*.otherLinks.*.routes.*.via: 10.20.0.2
  nodes.*.otherLinks.*.vlans.*.routes.*.to: 10.33.0.0/16
  nodes.*.otherLinks.*.vlans.*.routes.*.via: 10.30.0.2
  nodes.*.otherLinks.*.bond.mode: active-backup
  nodes.*.address: 10.10.3.122
  nodes.*.host: pve3
  nodes.*.image: default
  nodes.*.installDisk.busPath: /pci0000:00/other
  nodes.*.installDisk.path: /dev/disk/by-id/other
  nodes.*.link.name: bond2
  nodes.*.link.bond.mode: active-backup
  platform.kind: other
  platform.link.name: bond2
  platform.link.bond.mode: active-backup
  platform.volumes.*.disk: other
  platform.volumes.*.filesystem: ext4
  platform.volumes.*.minSize: 600GiB
  platform.volumes.*.roles: [system]
  platform.endpoint: https://other.example.net:8006
  platform.host: pve3
  platform.datastore: other
  platform.imageDatastore: local
  platform.imageFormat: raw
  platform.bridge: vmbr9
  platform.authUrl: https://other.example.net:5000/v3
  platform.region: other
  platform.user.name: other
  platform.user.project: other
  platform.network.id: 6c0c0f0a-53a2-4b0e-9d0e-0d6f5f0b7c21
  platform.network.subnet: 6c0c0f0a-53a2-4b0e-9d0e-0d6f5f0b7c22
  platform.project: 2b6f0c1e-94d7-4f0a-8a35-5c1d7e9b2f41
  platform.zone: nl-ams-1
  platform.gateway.address: 203.0.113.11
  platform.gateway.ip: 9d3e5a72-1c48-4b6f-b0d9-e27a6c8f4514
  nodes.*.flavor: m1.huge
  nodes.*.interface: eth9
  nodes.*.type: PRO2-S
  nodes.*.ephemeral.iops: 5000
  nodes.*.volumes.*.iops: 5000
  images.*.overlay.image: siderolabs/sbc-rockchip
  images.*.overlay.name: rpi_5
  nodes.*.pci.*.mapping: gpu1
  nodes.*.pci.*.device: hostpci2
  nodes.*.bios: seabios

# Keys whose change requires replacing a whole section.
instead:
  secrets.generate: {secrets: {generate: true}}
  secrets.rotations.talos: {secrets: {importFrom: secrets.yaml, rotations: {talos: 1}}}
  secrets.rotations.kubernetes: {secrets: {importFrom: secrets.yaml, rotations: {kubernetes: 1}}}
  secrets.rotations.etcd: {secrets: {importFrom: secrets.yaml, rotations: {etcd: 1}}}
  secrets.rotations.token: {secrets: {importFrom: secrets.yaml, rotations: {token: 1}}}

# The sibling key that must be removed when a key changes.
without:
  nodes.*.link.bond.mode: lacpRate
  nodes.*.otherLinks.*.bond.mode: lacpRate
  platform.link.bond.mode: lacpRate
  platform.imageDatastore: sharedDatastores
  manifests.gitops.tool: knownHosts
  platform.loadBalancer: floatingAddress

# Keys that these clusters cannot set or cannot change, each with the reason and the test that covers it.
elsewhere:
  platform.network.portSecurity: conflicts with platform.securityGroups; see platforms/test_openstack.py
  nodes.*.adopt: applies only to an import; see test_imports.py
  nodes.*.adopt.address: as above
  nodes.*.adopt.id: as above
  nodes.*.adopt.privateNic: as above
  nodes.*.ephemeral.adopt: as above
  nodes.*.rootVolume.type: as above
  platform.rootVolume.type: as above
  nodes.*.volumes.*.adopt: as above
  versions.contractProof: only the command writes it; see changes/test_contract.py
  versions.allowUntested: it only permits other values; see changes/test_untested_versions.py
  versions.withoutDefaults: see tests/cli/raise_contract
  network.vip: a cluster across three sites has no VIP; see changes/test_analysis.py
  nodes.*.role: no zone has room for a fourth control plane; see changes/test_analysis.py
  images.*.talos: all deployed nodes run the same version; see changes/test_analysis.py
  images.*.architecture: a machine cannot change its architecture; see tests/topology/test_topology.py
  nodes.*.count: ranges and defaults are expanded before validation; see tests/topology
  nodes.*.from: as above
  zones.*.nodes: as above
  roles.*.nodes: as above
  roles.*.machineType: as above
  roles.*.labels: as above
  roles.*.taints: as above
  roles.*.workersAtOnce: as above
  manifests.folders: the GitOps handoff requires a folder; see tests/machineconfig/test_manifests.py
  manifests.bootstrapOnly: takes the manifests out of the config; see tests/components/test_bootstrap_manifests.py
  manifests.charts.*.apiVersions: each value needs its own rendered chart; see tests/machineconfig/test_manifests.py
  manifests.charts.*.chart: as above
  manifests.charts.*.digest: as above
  manifests.charts.*.hooks: as above
  manifests.charts.*.namespace: as above
  manifests.charts.*.podSecurity: as above
  manifests.charts.*.repository: as above
  manifests.charts.*.values: as above
  manifests.charts.*.version: as above
  kubeadm.nodes.*.address: a kubeadm migration needs a different stack; see changes/test_migration.py
  kubeadm.nodes.*.name: as above
  kubeadm.nodes.*.role: as above
  kubeadm.nodes.*.server: as above
  kubeadm.upTo: as above
  kubeadm.configuration: as above
  kubeadm.evidence: as above
  kubeadm.waivers.*.check: as above
  kubeadm.waivers.*.object: as above
  kubeadm.waivers.*.reason: as above
  nodes.*.replaces: as above
  nodes.*.bmc.url: a BMC changes nothing on a running node; see tests/lifecycle/servers
  nodes.*.bmc.bootInterface: as above
  nodes.*.bmc.ca: as above
  nodes.*.bmc.dhcp: as above
  nodes.*.bmc.fingerprint: as above
  nodes.*.bmc.isoMirror: as above
  nodes.*.bmc.passwordSecret: as above
  nodes.*.bmc.powerOff: as above
  nodes.*.bmc.usernameSecret: as above
  platform.loadBalancerPool: as above
  platform.vipPort: as above
  platform.network.ipv6Subnet: the other machines are IPv4-only; see test_openstack.py
  platform.foundation: uses another stack's network; see test_foundation.py
  platform.gateway.id: as above
  platform.kubernetesApi.open: needs the gateway's ports; see test_scaleway_ports.py
  platform.talosApi.open: a gateway has too few ports for this large network; see test_foundation.py
  rollout.after.*.stack: orders whole stacks; see tests/cli/many_stacks
  rollout.after.*.soak: as above
  waivers.*.check: an unused waiver is rejected, and a waiver is not a machine setting
  waivers.*.node: as above
  waivers.*.path: as above
  waivers.*.value: as above
  nodes.*.publicAddress: a node that has one cannot move, as the case for its address does; see tests/topology/test_public_addresses.py
  nodes.*.customLinks: needs the patches of an imported cluster; see tests/migration/talos/test_operation.py
  nodes.*.installDisk.ambiguous: as above
  nodes.*.installDisk.size: as above
  nodes.*.installDisk.match: as above
  images.*.keepExtensionOrder: as above
  images.*.schematicId: as above
  images.*.installerName: as above
  images.*.tag: as above
  images.*.customization.bootloader: as above
  images.*.customization.meta.*.key: as above
  images.*.customization.meta.*.value: as above
  images.*.customization.secureboot.enrollKeys: as above
  images.*.customization.secureboot.includeWellKnownCertificates: as above
  platform.talosPlatform: excludes links and gateways; see changes/test_pinned_images.py
  images.*.installer: excludes the other keys of an image; see changes/test_pinned_images.py
  nodes.*.disks.*.ambiguous: is rejected; see tests/topology/invalid
  nodes.*.disks.*.size: as above
  nodes.*.disks.*.match: as above
  waivers.*.reason: as above
  waivers.*.rule: a deprecated name of waivers.*.check

# Keys whose change affects no resource or machine config, and needs no message.
silent:
  apiServer.oidc.extraScopes: affects only a stack output; see test_talos_access.py
  nodes.*.host: migrates the VM only if the state has the previous host; see test_proxmox_migrations.py
  backup.endpoint: affects only the next snapshot
  backup.recipients: affects only the next snapshot
  backup.region: affects only the next snapshot
  backup.to: affects only the next snapshot
  imported: affects only the checks; see migration/talos/test_imported_key.py
  rollout.tryTimeout: affects only the next network change; see changes/test_network_changes.py

# Keys common to all platforms whose change has a different effect on some.
different:
  apiServer.loadBalancers: a cloud that creates the load balancer needs its address
  architecture: the CPU types of Proxmox VE are specific to one architecture
  images.*.secureBoot: Scaleway has no Secure Boot images
  nodes.*.otherLinks.*.dummy: a VM that the program creates has no interface of that name
  network.gateway: Scaleway machines get their route over DHCP, and the gateway is created with this address
