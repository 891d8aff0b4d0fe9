# platform.gateway.ip: is required to create the gateway, without which the new network cannot reach the Image Factory; set the address's ID (`scw vpc-gw ip list`), or set platform.foundation or platform.privateNetwork
config:
  talos-stacks:cluster:
    name: demo
    versions: default
    network: {nodes: 172.16.20.0/24, gateway: 172.16.20.2}
    platform:
      kind: scaleway
      project: 2b6f0c1e-94d7-4f0a-8a35-5c1d7e9b2f40
      zone: fr-par-1
      gateway: {address: 203.0.113.10}
    nodes:
    - {name: cp-01, role: controlplane, address: 172.16.20.11, type: PRO2-XXS}
    - {name: worker-01, role: worker, address: 172.16.20.21, type: PRO2-XS}
