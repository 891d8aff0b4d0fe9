# nodes[1].volumes: gives worker-01 16 volumes besides its root volume, but Scaleway attaches 15; use fewer, larger volumes
config:
  talos-stacks:cluster:
    name: demo
    versions: default
    network: {nodes: 172.16.20.0/24, gateway: 172.16.20.2}
    platform:
      kind: scaleway
      project: 2b6f0c1e-94d7-4f0a-8a35-5c1d7e9b2f40
      zone: fr-par-1
      gateway: {address: 203.0.113.10, ip: 9d3e5a72-1c48-4b6f-b0d9-e27a6c8f4513}
    nodes:
    - {name: cp-01, role: controlplane, address: 172.16.20.11, type: PRO2-XXS}
    - name: worker-01
      role: worker
      address: 172.16.20.21
      type: PRO2-XS
      ephemeral: {size: 100}
      volumes:
        data-11: {size: 11}
        data-12: {size: 12}
        data-13: {size: 13}
        data-14: {size: 14}
        data-15: {size: 15}
        data-16: {size: 16}
        data-17: {size: 17}
        data-18: {size: 18}
        data-19: {size: 19}
        data-20: {size: 20}
        data-21: {size: 21}
        data-22: {size: 22}
        data-23: {size: 23}
        data-24: {size: 24}
        data-25: {size: 25}
