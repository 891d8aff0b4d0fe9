# nodes[1].disks.local: has a wildcard in busPath, which may match several disks; use the exact value
# nodes[2].disks.system.path: /dev/sda may refer to a different disk after a reboot; use its busPath, serial or wwid, or its link in /dev/disk/by-id
config:
  talos-stacks:cluster:
    name: demo
    versions: default
    secrets: {generate: true}
    network: {nodes: 192.168.1.0/24, gateway: 192.168.1.1, vip: 192.168.1.120, interface: eno1}
    platform: {kind: bare-metal, volumes: {scratch: {disk: local, minSize: 100GiB}}}
    nodes:
    - {name: cp-01, role: controlplane, address: 192.168.1.121, installDisk: {serial: S4X0}}
    - name: worker-01
      role: worker
      address: 192.168.1.131
      installDisk: {serial: S4X1}
      disks: {local: {busPath: "/pci0000:c0/*"}}
    - name: worker-02
      role: worker
      address: 192.168.1.132
      installDisk: system
      disks: {system: {path: /dev/sda}, local: {serial: S4X3}}
