# zones.dc1: has 2 of 3 control plane nodes; losing it leaves 1, and quorum needs 2; put at most 1 of the 3 in any one zone
config:
  talos-stacks:cluster:
    name: demo
    versions: default
    secrets: {generate: true}
    network: {nodes: [10.1.0.0/24, 10.2.0.0/24, 10.3.0.0/24]}
    endpoint: https://k8s.example.net:6443
    platform: {kind: bare-metal}
    zones: 
      dc1: {network: 10.1.0.0/24, gateway: 10.1.0.1}
      dc2: {network: 10.2.0.0/24, gateway: 10.2.0.1}
      dc3: {network: 10.3.0.0/24, gateway: 10.3.0.1}
    nodes:
    - {name: cp-01, role: controlplane, address: 10.1.0.11, zone: dc1, installDisk: /dev/disk/by-id/cp-01}
    - {name: cp-02, role: controlplane, address: 10.1.0.12, zone: dc1, installDisk: /dev/disk/by-id/cp-02}
    - {name: cp-03, role: controlplane, address: 10.3.0.11, zone: dc3, installDisk: /dev/disk/by-id/cp-03}
    - {name: worker-01, role: worker, address: 10.2.0.21, zone: dc2, installDisk: /dev/disk/by-id/worker-01}
