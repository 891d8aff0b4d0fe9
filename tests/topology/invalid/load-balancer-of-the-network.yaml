# apiServer.loadBalancers[0]: 192.168.1.0 is the network or broadcast address of 192.168.1.0/24; use a host address
config:
  talos-stacks:cluster:
    name: demo
    versions: default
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
      interface: eth0
      data: {rack: 4}
      pci:
      - {mapping: gpu0, device: hostpci1, pcie: false, rombar: false, xvga: true}
      - {mapping: gpu0}
    endpoint: https://k8s.example.net:6443
    apiServer:
      loadBalancers: [192.168.1.0, 192.168.1.10]
      oidc: {issuer: 'https://login.example.net/realms/k8s', clientId: kubernetes, usernameClaim: email, usernamePrefix: 'oidc:',
        groupsClaim: groups, groupsPrefix: 'oidc:'}
    kubelet:
      servingCertificates: {approver: v0.10.0, metricsServer: v0.8.1}
    imageFactory: https://factory.example.net
    allowSchedulingOnControlPlanes: true
    bootstrapNode: cp-01
    rollout: {applyMode: staged, workersAtOnce: 3, timeout: 900}
    data: {owner: platform}
    architecture: amd64
