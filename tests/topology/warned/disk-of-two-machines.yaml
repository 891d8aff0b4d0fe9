# nodes[1].disks.system: naa.5002538e40f1a2b3 is also the WWID of a disk on cp-01; use the WWID that talosctl get disks shows for worker-01
config:
  talos-stacks:cluster:
    name: demo
    versions: default
    network: {nodes: 192.168.1.0/24, gateway: 192.168.1.1, vip: 192.168.1.120, interface: eno1}
    platform: {kind: bare-metal}
    nodes:
    - name: cp-01
      role: controlplane
      address: 192.168.1.121
      installDisk: {wwid: naa.5002538e40f1a2b3}
    - name: worker-01
      role: worker
      address: 192.168.1.131
      installDisk: system
      disks:
        system: {wwid: naa.5002538e40f1a2b3}
        data: {serial: S4X1}
