# endpoint: https://10.20.0.5:6443 points only to the node worker-01; use a load balancer address, a DNS name or network.vip instead
# nodes[1].otherLinks.enp7s0: enp7s0 is a name that the kernel may give to another port; name it after its purpose, such as storage
# nodes[1].otherLinks.kubespan: kubespan is a link that Talos or Kubernetes creates; use another name
# nodes[1].otherLinks.bond1.bond.members[0]: 0000:18:00.0 is already used by bond0; use another port
# nodes[1].otherLinks.office.port.busPath: 0000:18:00.2 is already used by bond1; use another port
# nodes[1].otherLinks.br1.bridge.ports[0]: enp5s0 is already used by br0; use another port
# nodes[1].otherLinks.br0.bridge.ports[1]: br0 is the bridge itself; list only its member ports
# nodes[1].otherLinks.br1.bridge.ports[1]: enp6s0 has its own addresses, which do not work on a bridge port; move them to br1
# nodes[1].otherLinks.br1.bridge.ports[2]: office is selected by hardware, but a bridge port needs its kernel name; use the name shown by talosctl get links
config:
  talos-stacks:cluster:
    name: demo
    versions: default
    secrets: {generate: true}
    network: {nodes: 192.168.1.0/24, gateway: 192.168.1.1}
    endpoint: https://10.20.0.5:6443
    platform: {kind: bare-metal, link: {name: bond0, bond: {members: ["0000:18:00.0", "0000:18:00.1"]}}}
    nodes:
    - {name: cp-01, role: controlplane, address: 192.168.1.121, installDisk: {serial: S4X1}}
    - name: worker-01
      role: worker
      address: 192.168.1.131
      installDisk: {serial: S4X2}
      otherLinks:
        bond1: {bond: {members: ["0000:18:00.0", "0000:18:00.2"]}}
        office: {port: {busPath: "0000:18:00.2"}, dhcp: true}
        br0: {bridge: {ports: [enp5s0, br0]}}
        br1: {bridge: {ports: [enp5s0, enp6s0, office]}}
        enp6s0: {addresses: [10.20.0.5/24]}
        enp7s0: {port: {driver: ixgbe}}
        kubespan: {dummy: true}
