# nodes[3].disks: worker-01 has no disk local, which volume scratch needs; add it to the node's disks, or give the node a role that is not in platform.volumes.scratch.roles
config:
  talos-stacks:cluster:
    name: demo
    versions: default
    secrets: {generate: true}
    network: {nodes: [10.1.0.0/24, 10.2.0.0/24, 10.3.0.0/24]}
    endpoint: https://k8s.example.net:6443
    platform: {kind: bare-metal, volumes: {scratch: {disk: local, minSize: 100GiB, roles: [worker]}}}
    zones: 
      dc1: {network: 10.1.0.0/24, gateway: 10.1.0.1}
      dc2: {network: 10.2.0.0/24, gateway: 10.2.0.1}
      dc3: {network: 10.3.0.0/24, gateway: 10.3.0.1}
    nodes:
    - {name: cp-01, role: controlplane, address: 10.1.0.11, zone: dc1, installDisk: /dev/disk/by-id/cp-01}
    - {name: cp-02, role: controlplane, address: 10.2.0.11, zone: dc2, installDisk: /dev/disk/by-id/cp-02}
    - {name: cp-03, role: controlplane, address: 10.3.0.11, zone: dc3, installDisk: /dev/disk/by-id/cp-03}
    - {name: worker-01, role: worker, address: 10.1.0.21, zone: dc1, installDisk: /dev/disk/by-id/worker-01}
