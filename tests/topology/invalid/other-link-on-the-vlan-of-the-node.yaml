# nodes[0].otherLinks.eno1.vlans[0].id: 110 is the VLAN that holds the address of cp-01; remove it from otherLinks
config:
  talos-stacks:cluster:
    name: demo
    versions: default
    secrets: {generate: true}
    network: {nodes: 192.168.1.0/24, gateway: 192.168.1.1}
    platform: {kind: bare-metal, link: {name: eno1, vlan: {id: 110}}}
    nodes:
    - {name: cp-01, role: controlplane, address: 192.168.1.121, installDisk: {serial: S4X1}, otherLinks: {eno1: {vlans: [{id: 110}, {id: 111}]}}}
