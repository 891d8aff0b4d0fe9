# nodes[0].interface: cp-01 needs an interface name to hold the VIP 192.168.1.120; set it here or in network.interface, as shown by talosctl get links
config:
  talos-stacks:cluster:
    name: demo
    versions: default
    secrets: {generate: true}
    network: {nodes: 192.168.1.0/24, gateway: 192.168.1.1, vip: 192.168.1.120}
    platform: {kind: bare-metal}
    nodes:
    - name: cp-01
      role: controlplane
      address: 192.168.1.121
      installDisk: {serial: S4X1}
    - name: worker-01
      role: worker
      address: 192.168.1.131
      installDisk: {serial: S4X2}
