config:
  talos-stacks:cluster:
    name: demo
    versions: default
    secrets: {generate: true}
    network:
      nodes: [10.1.0.0/24, 10.2.0.0/24, 10.3.0.0/24]
      timeServers: [ntp.example.net]
    platform: {kind: bare-metal}
    nodes:
    - name: dc1-cp-01
      role: controlplane
      zone: dc1
      address: 10.1.0.11
      disks:
        system: {busPath: '/pci0000:00/0000:00:17.0/ata1/host0/target0:0:0/0:0:0:0'}
      installDisk: system
    - name: dc1-worker-01
      role: worker
      zone: dc1
      address: 10.1.0.21
      disks:
        system: {busPath: '/pci0000:00/0000:00:17.0/ata1/host0/target0:0:0/0:0:0:0'}
        local: {busPath: '/pci0000:00/0000:00:17.0/ata2/host1/target1:0:0/1:0:0:0'}
      installDisk: system
    - name: dc1-worker-02
      role: worker
      zone: dc1
      address: 10.1.0.22
      disks:
        system: {busPath: '/pci0000:00/0000:00:17.0/ata1/host0/target0:0:0/0:0:0:0'}
        local: {busPath: '/pci0000:00/0000:00:17.0/ata2/host1/target1:0:0/1:0:0:0'}
      installDisk: system
    - name: dc1-worker-03
      role: worker
      zone: dc1
      address: 10.1.0.23
      disks:
        system: {busPath: '/pci0000:00/0000:00:17.0/ata1/host0/target0:0:0/0:0:0:0'}
        local: {busPath: '/pci0000:00/0000:00:17.0/ata2/host1/target1:0:0/1:0:0:0'}
      installDisk: system
    - name: dc1-worker-04
      role: worker
      zone: dc1
      address: 10.1.0.24
      disks:
        system: {busPath: '/pci0000:00/0000:00:17.0/ata1/host0/target0:0:0/0:0:0:0'}
        local: {busPath: '/pci0000:00/0000:00:17.0/ata2/host1/target1:0:0/1:0:0:0'}
      installDisk: system
    - name: dc1-worker-05
      role: worker
      zone: dc1
      address: 10.1.0.25
      disks:
        system: {busPath: '/pci0000:00/0000:00:17.0/ata1/host0/target0:0:0/0:0:0:0'}
        local: {busPath: '/pci0000:00/0000:00:17.0/ata2/host1/target1:0:0/1:0:0:0'}
      installDisk: system
    - name: dc2-cp-01
      role: controlplane
      zone: dc2
      address: 10.2.0.11
      disks:
        system: {busPath: '/pci0000:00/0000:00:17.0/ata1/host0/target0:0:0/0:0:0:0'}
      installDisk: system
    - name: dc2-worker-01
      role: worker
      zone: dc2
      address: 10.2.0.21
      disks:
        system: {busPath: '/pci0000:00/0000:00:17.0/ata1/host0/target0:0:0/0:0:0:0'}
        local: {busPath: '/pci0000:00/0000:00:17.0/ata2/host1/target1:0:0/1:0:0:0'}
      installDisk: system
    - name: dc2-worker-02
      role: worker
      zone: dc2
      address: 10.2.0.22
      disks:
        system: {busPath: '/pci0000:00/0000:00:17.0/ata1/host0/target0:0:0/0:0:0:0'}
        local: {busPath: '/pci0000:00/0000:00:17.0/ata2/host1/target1:0:0/1:0:0:0'}
      installDisk: system
    - name: dc2-worker-03
      role: worker
      zone: dc2
      address: 10.2.0.23
      disks:
        system: {busPath: '/pci0000:00/0000:00:17.0/ata1/host0/target0:0:0/0:0:0:0'}
        local: {busPath: '/pci0000:00/0000:00:17.0/ata2/host1/target1:0:0/1:0:0:0'}
      installDisk: system
    - name: dc2-worker-04
      role: worker
      zone: dc2
      address: 10.2.0.24
      disks:
        system: {busPath: '/pci0000:00/0000:00:17.0/ata1/host0/target0:0:0/0:0:0:0'}
        local: {busPath: '/pci0000:00/0000:00:17.0/ata2/host1/target1:0:0/1:0:0:0'}
      installDisk: system
    - name: dc2-worker-05
      role: worker
      zone: dc2
      address: 10.2.0.25
      disks:
        system: {busPath: '/pci0000:00/0000:00:17.0/ata1/host0/target0:0:0/0:0:0:0'}
        local: {busPath: '/pci0000:00/0000:00:17.0/ata2/host1/target1:0:0/1:0:0:0'}
      installDisk: system
    - name: dc3-cp-01
      role: controlplane
      zone: dc3
      address: 10.3.0.11
      disks:
        system: {busPath: '/pci0000:00/0000:00:17.0/ata1/host0/target0:0:0/0:0:0:0'}
      installDisk: system
    zones:
      dc1:
        data: {registry: registry.dc1.example.net}
      dc2:
        data: {registry: registry.dc2.example.net}
      dc3:
        data: {registry: registry.dc3.example.net}
    endpoint: https://k8s.example.net:6443
