# nodes[0].otherLinks.eno2.addresses[0]: 10.20.0.0/24 is the network or broadcast address of 10.20.0.0/24; use a host address
# nodes[0].otherLinks.eno2.addresses[1]: 10.20.0.255/24 is the network or broadcast address of 10.20.0.0/24; use a host address
# nodes[0].otherLinks.eno2.addresses[2]: 224.0.0.1/24 is a reserved, multicast or unspecified address; use the address of a single host
# nodes[0].otherLinks.eno2.addresses[3]: 127.0.0.1/8 is a loopback address; use an address that other hosts can reach
# nodes[0].otherLinks.eno3.routes[0].to: 0.0.0.0/0 is a default route, which belongs on the node's primary link; list the specific networks
# nodes[0].otherLinks.eno3.routes[1]: routes fd01::/64 via 10.20.0.1; use a gateway of the same IP family
# nodes[0].otherLinks.eno4: has a route via its own address 10.21.0.12; use the gateway's address
# nodes[0].otherLinks.eno5.port: selects no port; set mac, busPath or driver
# nodes[0].otherLinks.eno6.bond.members[0]: enp4s0 does not identify a single port; use the full bus path, as shown by talosctl get links -o yaml
# nodes[0].otherLinks.eno6.bond.members[1]: enp5s0 does not identify a single port; use the full bus path, as shown by talosctl get links -o yaml
# nodes[0].otherLinks.net%d: net%d is not a valid link name; use at most 15 letters, digits, - and _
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
        eno2: {addresses: [10.20.0.0/24, 10.20.0.255/24, 224.0.0.1/24, 127.0.0.1/8]}
        eno3: {addresses: [10.20.0.12/24], routes: [{to: 0.0.0.0/0, via: 10.20.0.1}, {to: "fd01::/64", via: 10.20.0.1}]}
        eno4: {addresses: [10.21.0.12/24], routes: [{to: 10.30.0.0/16, via: 10.21.0.12}]}
        eno5: {port: {mac: null}}
        eno6: {bond: {members: [enp4s0, enp5s0]}}
        "net%d": {dhcp: true}
