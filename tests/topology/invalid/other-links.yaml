# nodes[0].otherLinks.eth0: is the primary link of cp-01, which is configured elsewhere; remove all keys except vlans
# nodes[0].otherLinks.eth1: eth1 is not an interface of cp-01, which has eth0; use one of those, or add an interface to the node
# nodes[1].otherLinks.br0.bridge.ports[0]: eth5 is not an interface of worker-01, which has eth0, eth1; use one of those or a link in otherLinks, or add an interface to the node
# nodes[1].otherLinks.eth1.addresses[0]: 192.168.1.132/24 (worker-01) overlaps the node network 192.168.1.0/24; use an address in another network
# nodes[1].otherLinks.eth0.vlans[0].addresses[0]: 10.20.0.1/24 (worker-01) is also an address of cp-01; give each node its own addresses
config:
  talos-stacks:cluster:
    name: demo
    versions: default
    secrets: {generate: true}
    network: {nodes: 192.168.1.0/24, gateway: 192.168.1.1}
    endpoint: https://k8s.example.net:6443
    platform: {kind: proxmox, endpoint: "https://pve.example.net:8006", host: pve, datastore: local-lvm}
    nodes:
    - {name: cp-01, role: controlplane, address: 192.168.1.121, cores: 4, memory: 8192, otherLinks: {eth0: {mtu: 9000, vlans: [{id: 20, addresses: [10.20.0.1/24]}]}, eth1: {dhcp: true}}}
    - {name: worker-01, role: worker, address: 192.168.1.131, cores: 4, memory: 8192, networkDevices: [{vlan: 40}], otherLinks: {eth1: {addresses: [192.168.1.132/24]}, br0: {bridge: {ports: [eth5]}}, dummy0: {dummy: true, addresses: [169.254.20.10/32]}, eth0: {vlans: [{id: 20, addresses: [10.20.0.1/24]}]}}}
