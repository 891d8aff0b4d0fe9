# nodes[0].installDisk: /dev/sda may refer to a different disk after a reboot; use its busPath, serial or wwid, or its link in /dev/disk/by-id
config:
  talos-stacks:cluster:
    name: demo
    versions: default
    secrets: {generate: true}
    network: {nodes: 192.168.1.0/24, gateway: 192.168.1.1, vip: 192.168.1.120, interface: eno1}
    platform: {kind: bare-metal}
    nodes:
    - {name: cp-01, role: controlplane, address: 192.168.1.121, installDisk: /dev/sda}
    - name: worker-01
      role: worker
      address: 192.168.1.131
      installDisk: {serial: S4X2}
