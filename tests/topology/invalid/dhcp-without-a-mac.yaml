# network.nodes[1]: fd00:1::/64 is IPv6, but only IPv4 is supported for nodes on proxmox; remove it
# nodes[0].address: fd00:1::121 is IPv6, but only IPv4 is supported for nodes on proxmox; remove it
# nodes[1].address: fd00:1::131 is IPv6, but only IPv4 is supported for nodes on proxmox; remove it
# platform.dhcp: true requires a mac on every node, but none is set on cp-01; set each node's mac to the one in its DHCP reservation
config:
  talos-stacks:cluster:
    name: demo
    versions: default
    secrets: {generate: true}
    network: {nodes: [192.168.1.0/24, "fd00:1::/64"]}
    platform: {kind: proxmox, endpoint: "https://pve.example.net:8006", host: pve, datastore: local-lvm, dhcp: true}
    nodes:
    - {name: cp-01, role: controlplane, address: [192.168.1.121, "fd00:1::121"], cores: 4, memory: 8192}
    - {name: worker-01, role: worker, address: [192.168.1.131, "fd00:1::131"], cores: 4, memory: 8192, mac: "BC:24:11:00:00:01"}
