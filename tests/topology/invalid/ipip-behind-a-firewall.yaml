# network.cniPorts.ipip: true cannot work with the Talos firewall, which blocks IP-in-IP; configure the CNI to use VXLAN, or remove `firewall`
config:
  talos-stacks:cluster:
    name: demo
    versions: default
    secrets: {generate: true}
    network: {nodes: 192.168.1.0/24, gateway: 192.168.1.1, interface: eno1, cni: none, cniPorts: {tcp: [179], ipip: true}}
    firewall: {talosApi: 192.0.2.0/24}
    platform: {kind: bare-metal}
    nodes:
    - {name: cp-1, role: controlplane, address: 192.168.1.121, installDisk: {serial: S4X1}}
