# nodes[1].mac: BC-24 is not a unicast MAC address; use the form BC:24:11:00:00:01, with an even second digit
# nodes[1].volumes.other.slot: 1 is also the slot of data; use another slot
# nodes[1].volumes.archives-of-the-year-two: starts with the same characters as archives-of-the-year-one, so both disks would get one serial number; make the names differ within their first 20 characters
config:
  talos-stacks:cluster:
    name: demo
    versions: default
    network: {nodes: 192.168.1.0/24, gateway: 192.168.1.1, vip: 192.168.1.120}
    images: {default: {extensions: [siderolabs/qemu-guest-agent]}}
    platform: {kind: proxmox, endpoint: "https://pve.example.internal:8006", host: pve, datastore: local-lvm}
    nodes:
    - {name: cp-01, role: controlplane, address: 192.168.1.121, cores: 4, memory: 8192, volumes: {data: {slot: 1, size: 10}}}
    - {name: worker-01, role: worker, address: 192.168.1.131, cores: 4, memory: 8192, mac: BC-24, volumes: {data: {slot: 1, size: 100}, other: {slot: 1, size: 5}, archives-of-the-year-one: {slot: 3, size: 1}, archives-of-the-year-two: {slot: 4, size: 1}}}
