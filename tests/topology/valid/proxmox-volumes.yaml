config:
  talos-stacks:cluster:
    name: demo
    versions: default
    network: {nodes: 192.168.1.0/24, gateway: 192.168.1.1, vip: 192.168.1.120}
    images: {default: {extensions: [siderolabs/qemu-guest-agent]}}
    platform: {kind: proxmox, endpoint: "https://pve.example.internal:8006", host: pve, datastore: local-lvm}
    nodes:
    - {name: cp-01, role: controlplane, address: 192.168.1.121, cores: 4, memory: 8192, bios: seabios, volumes: {ceph: {slot: 1, size: 100, filesystem: none}}}
    - {name: worker-01, role: worker, address: 192.168.1.131, cores: 4, memory: 8192, mac: "BC:24:11:00:00:01", networkDevices: [{bridge: vmbr1, vlan: 40, mac: "BC:24:11:00:00:02"}, {vlan: 41}], volumes: {data: {slot: 2, size: 100}, backup: {slot: 1, size: 500, datastore: slow, filesystem: ext4}}}
