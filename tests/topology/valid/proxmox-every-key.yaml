config:
  talos-stacks:cluster:
    name: demo
    versions: {talos: v1.14.1, kubernetes: v1.36.2, contract: v1.13}
    secrets: {importFrom: secrets.yaml}
    network:
      nodes: 192.168.1.0/24
      gateway: 192.168.1.1
      vip: 192.168.1.120
      nameservers: [192.168.1.1]
      timeServers: [time.example.net, 192.168.1.1]
      interface: eth0
      kubeProxy: true
      dnsDomain: corp.example
      discovery: false
    images:
      default:
        extensions: [siderolabs/qemu-guest-agent]
      gpu:
        extensions: [siderolabs/qemu-guest-agent, siderolabs/nvidia-open-gpu-kernel-modules-production]
        extraKernelArgs: [console=ttyS0]
        secureBoot: true
    platform:
      kind: proxmox
      endpoint: https://pve.example.internal:8006
      host: pve
      datastore: local-lvm
      pciMappings: [gpu0]
      insecure: true
      imageDatastore: nfs
      imageFormat: raw
      bridge: vmbr1
      vlan: 20
      pool: talos
      cpu: host
      scsiController: virtio-scsi-pci
    nodes:
    - {name: cp-01, role: controlplane, address: 192.168.1.121, cores: 4, memory: 8192}
    - name: worker-01
      role: worker
      address: 192.168.1.131
      cores: 4
      memory: 8192
      image: gpu
      diskSize: 100
      vmId: 500
      host: pve2
      cpu: x86-64-v3
      scsiController: virtio-scsi-single
      interface: eth0
      data: {rack: 4}
      pci:
      - {mapping: gpu0, device: hostpci1, pcie: false, rombar: false, xvga: true}
      - {mapping: gpu0}
    endpoint: https://k8s.example.net:6443
    apiServer:
      certSANs: [api.example.net, 192.0.2.10]
      oidc: {issuer: 'https://login.example.net/realms/k8s', clientId: kubernetes, usernameClaim: email, usernamePrefix: 'oidc:',
        groupsClaim: groups, groupsPrefix: 'oidc:'}
    kubelet:
      servingCertificates: {approver: v0.10.0, metricsServer: v0.8.1}
    imageFactory: https://factory.example.net
    allowSchedulingOnControlPlanes: true
    bootstrapNode: cp-01
    rollout: {applyMode: staged, workersAtOnce: 3, timeout: 900, healthChecks: [cloudnative-pg]}
    data: {owner: platform}
    architecture: amd64
    manifests:
      charts:
        storage:
          repository: oci://charts.example.net/stable
          chart: csi
          version: 1.2.3-rc.1
          digest: sha256:0000000000000000000000000000000000000000000000000000000000000000
          namespace: storage
          podSecurity: privileged
          apiVersions: [monitoring.coreos.com/v1]
          hooks: apply
          values: {key: 'secret("storageKey")', replicas: 2}
      folders: [flux]
      gitops: {tool: flux, repository: ssh://git@git.example.net/clusters, path: demo, revision: main, knownHosts: [git.example.net ssh-ed25519 AAAA], prune: true}
