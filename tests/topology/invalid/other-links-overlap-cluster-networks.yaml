# nodes[0].otherLinks.eno2.addresses[0]: 10.244.0.5/24 (cp-01) overlaps the pod subnet 10.244.0.0/16; use an address in another network
# nodes[0].otherLinks.eno4.addresses[0]: 192.168.2.5/16 (cp-01) overlaps the node network 192.168.1.0/24; use an address in another network
# nodes[0].otherLinks.eno3.routes[0].to: 10.96.0.0/16 overlaps the service subnet 10.96.0.0/12; route only the networks behind the gateway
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
        eno2: {addresses: [10.244.0.5/24]}
        eno3: {addresses: [10.20.0.12/24], routes: [{to: 10.96.0.0/16, via: 10.20.0.1}]}
        eno4: {addresses: [192.168.2.5/16]}
