# nodes[0].interface: a-very-long-interface-name is not a valid interface name; use the kernel's name, such as eth0 or enp3s0, with at most 15 characters
config:
  talos-stacks:cluster:
    name: demo
    versions: default
    secrets: {generate: true}
    network: {nodes: 192.168.1.0/24, gateway: 192.168.1.1, vip: 192.168.1.120, interface: eno1}
    platform: {kind: bare-metal}
    nodes:
    - name: cp-01
      role: controlplane
      address: 192.168.1.121
      installDisk: {serial: S4X1}
      interface: a-very-long-interface-name
    - name: worker-01
      role: worker
      address: 192.168.1.131
      installDisk: {serial: S4X2}
