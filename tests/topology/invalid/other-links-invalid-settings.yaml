# nodes[0].otherLinks.eno2.addresses[0]: 10.20.0.12 has no prefix length; add the network's prefix length, such as 10.20.0.12/24
# nodes[0].otherLinks.eno3: has a route via 10.21.0.1, which is not in any of its networks; add an address in the network of 10.21.0.1, or use a gateway that the link can reach
# nodes[0].otherLinks.eno4.port: selects no port; set mac, busPath or driver
# nodes[0].otherLinks.br0: sets bridge and dummy together; keep only one of them
# nodes[0].otherLinks.eno6: lists VLAN 7 twice; merge the two entries
# nodes[0].otherLinks.eno7: has a smaller MTU than its VLAN 7, which has 9000; set the link's mtu to 9000
# nodes[0].otherLinks.eno8.addresses[0]: storage is not a valid address; use CIDR notation, such as 10.20.0.12/24
config:
  talos-stacks:cluster:
    name: demo
    versions: default
    secrets: {generate: true}
    network: {nodes: 192.168.1.0/24, gateway: 192.168.1.1, interface: eno1}
    platform: {kind: bare-metal}
    nodes:
    - name: cp-01
      role: controlplane
      address: 192.168.1.121
      installDisk: {serial: S4X1}
      otherLinks:
        eno2: {addresses: [10.20.0.12]}
        eno3: {addresses: [10.20.0.12/24], routes: [{to: 10.30.0.0/16, via: 10.21.0.1}]}
        eno4: {port: {}}
        br0: {bridge: {ports: [eno5]}, dummy: true}
        eno6: {vlans: [{id: 7}, {id: 7}]}
        eno7: {vlans: [{id: 7, mtu: 9000}]}
        eno8: {addresses: [storage]}
