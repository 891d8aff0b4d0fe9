# nodes[0].installDisk: may match several disks, and Talos erases the one it picks; add busPath, serial or wwid, as shown by talosctl get disks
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
      installDisk: {type: ssd}
    - name: worker-01
      role: worker
      address: 192.168.1.131
      installDisk: {serial: S4X2}
