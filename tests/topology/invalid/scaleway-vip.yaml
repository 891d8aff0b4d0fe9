# network.vip: 172.16.20.5 cannot fail over on Scaleway, where a private network binds each address to one Instance; move the address to apiServer.loadBalancers, and set platform.loadBalancer: LB-S
config:
  talos-stacks:cluster:
    name: demo
    versions: default
    network: {nodes: 172.16.20.0/24, gateway: 172.16.20.2, vip: 172.16.20.5}
    platform:
      kind: scaleway
      project: 2b6f0c1e-94d7-4f0a-8a35-5c1d7e9b2f40
      zone: fr-par-1
      gateway: {address: 203.0.113.10, ip: 9d3e5a72-1c48-4b6f-b0d9-e27a6c8f4513}
    nodes:
    - {name: cp-01, role: controlplane, address: 172.16.20.11, type: PRO2-XXS}
    - {name: worker-01, role: worker, address: 172.16.20.21, type: PRO2-XS}
