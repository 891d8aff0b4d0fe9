# Talos 1.14 with the multi-document format: two interfaces, a custom role and encrypted disks.
config:
  talos-stacks:cluster:
    name: demo
    versions: {talos: v1.14.1, kubernetes: v1.36.2, contract: v1.14}
    network: {nodes: [192.168.1.0/24, "fd00:1::/64"], gateway: 192.168.1.1, vip: 192.168.1.120, interface: eno1}
    roles:
      storage: {labels: {example.net/disks: many}, taints: {example.net/disks: "many:NoSchedule"}}
    images: {default: {}, signed: {secureBoot: true}}
    platform: {kind: bare-metal}
    nodes:
    - {name: cp-01, role: controlplane, address: [192.168.1.121, "fd00:1::121"], installDisk: {serial: S4X1}}
    - name: storage-01
      role: storage
      image: signed
      address: [192.168.1.131, "fd00:1::131"]
      installDisk: {serial: S4X2}
      diskEncryption: {tpm: true, nodeID: true}
      otherLinks:
        bond1: {bond: {mode: 802.3ad, members: ["0000:20:00.0", "0000:20:00.1"]}, mtu: 9000, vlans: [{id: 30, addresses: [10.30.0.12/24]}]}
