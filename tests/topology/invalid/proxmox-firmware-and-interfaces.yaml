# nodes[1].networkDevices[1].vlan: 4095 is too large; use 4094 or less
# nodes[1].networkDevices[0].mac: bc:24:11:00:00:01 is also a MAC address of worker-01; give each interface its own MAC address, or let Proxmox VE generate one
# nodes[0].bios: seabios cannot boot the Secure Boot image default of cp-01; use ovmf, or another image
config:
  talos-stacks:cluster:
    name: demo
    versions: default
    network: {nodes: 192.168.1.0/24, gateway: 192.168.1.1, vip: 192.168.1.120}
    images: {default: {secureBoot: true}}
    platform: {kind: proxmox, endpoint: "https://pve.example.internal:8006", host: pve, datastore: local-lvm}
    nodes:
    - {name: cp-01, role: controlplane, address: 192.168.1.121, cores: 4, memory: 8192, bios: seabios}
    - {name: worker-01, role: worker, address: 192.168.1.131, cores: 4, memory: 8192, mac: "BC:24:11:00:00:01", networkDevices: [{bridge: vmbr1, mac: "bc:24:11:00:00:01"}, {vlan: 4095}]}
