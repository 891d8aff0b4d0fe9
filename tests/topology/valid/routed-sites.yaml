config:
  talos-stacks:cluster:
    name: demo
    versions: default
    network:
      nodes: [10.1.0.0/24, 10.2.0.0/24, 10.3.0.0/24]
      nameservers: [192.0.2.53]
      registryMirrors: {'*': [https://mirror.example.net]}
      proxy: {http: 'http://proxy.example.net:3128', https: 'http://proxy.example.net:3128'}
    endpoint: https://k8s.example.net:6443
    apiServer: {loadBalancers: [192.0.2.10, 192.0.2.11]}
    firewall: {talosApi: 198.51.100.0/24, kubernetesApi: [198.51.100.0/24], kubelet: [198.51.100.7/32]}
    platform:
      kind: bare-metal
      link:
        name: bond0
        mtu: 9000
        bond:
          mode: 802.3ad
          members: ['0000:18:00.0', '0000:18:00.1']
          xmitHashPolicy: layer3+4
          lacpRate: fast
          miimon: 50
        vlan: {id: 110, mtu: 1500}
      volumes:
        local: {disk: local, minSize: 100GiB, filesystem: ext4}
    zones:
      dc1:
        network: 10.1.0.0/24
        gateway: 10.1.0.1
        nameservers: [10.1.0.53]
        timeServers: [ntp.dc1.example.net]
        proxy: {https: 'http://proxy.dc1.example.net:3128', noProxy: [.example.net]}
        registryMirrors: {docker.io: [https://docker.dc1.example.net]}
        storage: true
        data: {rows: 2}
      dc2: {network: 10.2.0.0/24, gateway: 10.2.0.1, storage: true}
      dc3: {network: 10.3.0.0/24, gateway: 10.3.0.1, registryMirrorsOf: dc1, storage: true}
    nodes:
    - {name: cp-01, role: controlplane, zone: dc1, address: 10.1.0.11, installDisk: {serial: S1}}
    - {name: cp-02, role: controlplane, zone: dc2, address: 10.2.0.11, installDisk: {serial: S1}}
    - {name: cp-03, role: controlplane, zone: dc3, address: 10.3.0.11, installDisk: {serial: S1}, link: {name: eno1}}
    - name: worker-01
      role: worker
      zone: dc1
      address: 10.1.0.21
      disks:
        system: {busPath: '/pci0000:00/0000:00:17.0/ata1/host0/target0:0:0/0:0:0:0'}
        local: {busPath: '/pci0000:c0/0000:c0:01.1/0000:c1:00.0/nvme'}
      installDisk: system
