# platform.zone: fr-par-1 takes more than its nodes with it if it fails: the public gateway, without which no node reaches the Internet or pulls images, and no port is forwarded; and the load balancer, so clients must use the address of a control plane node; see docs/how-to/scaleway.md#lose-a-zone
config:
  talos-stacks:cluster:
    name: zones
    versions: default
    secrets: {generate: true}
    endpoint: https://172.16.20.5:6443
    apiServer: {loadBalancers: [172.16.20.5]}
    network: {nodes: 172.16.20.0/24, gateway: 172.16.20.2}
    platform:
      kind: scaleway
      project: 2b6f0c1e-94d7-4f0a-8a35-5c1d7e9b2f40
      zone: fr-par-1
      gateway: {address: 203.0.113.10, ip: 9d3e5a72-1c48-4b6f-b0d9-e27a6c8f4513}
      loadBalancer: LB-S
    zones: {fr-par-1: {}, fr-par-2: {}, fr-par-3: {}}
    nodes:
      - {name: cp-1, role: controlplane, address: 172.16.20.11, type: PRO2-XXS, zone: fr-par-1}
      - {name: cp-2, role: controlplane, address: 172.16.20.12, type: PRO2-XXS, zone: fr-par-2}
      - {name: cp-3, role: controlplane, address: 172.16.20.13, type: PRO2-XXS, zone: fr-par-3}
      - {name: w-1, role: worker, address: 172.16.20.21, type: PRO2-XXS, zone: fr-par-1}
