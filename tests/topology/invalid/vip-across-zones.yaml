# network.vip: 10.1.0.5 is in 10.1.0.0/24 and cannot cross a router to cp-02 in 10.2.0.0/24; put all control plane nodes in the VIP's network, or use a load balancer and endpoint instead
# network.vip: 10.1.0.5 is in 10.1.0.0/24 and cannot cross a router to cp-03 in 10.3.0.0/24; put all control plane nodes in the VIP's network, or use a load balancer and endpoint instead
config:
  talos-stacks:cluster:
    name: demo
    versions: default
    secrets: {generate: true}
    network: {nodes: 10.0.0.0/8, vip: 10.1.0.5, interface: eth0, podSubnets: [172.20.0.0/16], serviceSubnets: [172.21.0.0/16]}
    endpoint: https://k8s.example.net:6443
    platform: {kind: bare-metal}
    zones: 
      dc1: {network: 10.1.0.0/24, gateway: 10.1.0.1}
      dc2: {network: 10.2.0.0/24, gateway: 10.2.0.1}
      dc3: {network: 10.3.0.0/24, gateway: 10.3.0.1}
    nodes:
    - {name: cp-01, role: controlplane, address: 10.1.0.11, zone: dc1, installDisk: /dev/disk/by-id/cp-01}
    - {name: cp-02, role: controlplane, address: 10.2.0.11, zone: dc2, installDisk: /dev/disk/by-id/cp-02}
    - {name: cp-03, role: controlplane, address: 10.3.0.11, zone: dc3, installDisk: /dev/disk/by-id/cp-03}
    - {name: worker-01, role: worker, address: 10.1.0.21, zone: dc1, installDisk: /dev/disk/by-id/worker-01}
