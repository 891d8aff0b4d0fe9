# platform.gateway.id: is required to keep ports open on an existing gateway; set it (`scw vpc-gw gateway list`), or set platform.talosApi.open: during-up
config:
  talos-stacks:cluster:
    name: demo
    versions: default
    network: {nodes: 172.16.20.0/24, gateway: 172.16.20.2}
    platform:
      kind: scaleway
      project: 2b6f0c1e-94d7-4f0a-8a35-5c1d7e9b2f40
      zone: fr-par-1
      privateNetwork: 6f2c1d7e-5b0a-4c3e-9a41-7d8e2f3b4a01
      gateway: {address: 203.0.113.10}
      talosApi: {open: true}
    nodes:
    - {name: cp-01, role: controlplane, address: 172.16.20.11, type: PRO2-XXS}
    - {name: worker-01, role: worker, address: 172.16.20.21, type: PRO2-XS}
