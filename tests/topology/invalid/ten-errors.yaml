# versions.kubernetes: 1.36 is a number, not a version; use "vMAJOR.MINOR.PATCH" in quotes (unquoted, 1.10 becomes 1.1)
# platform.cpu: kvm64 cannot boot Talos, which requires x86-64-v2; use x86-64-v2-AES or host
# nodes[0].role: unknown role "master"; valid roles: controlplane, system, worker
# nodes[2].rack: unknown key; valid keys: name, role, address, zone, image, interface, otherLinks, customLinks, retire, hold, replaces, diskEncryption, data, cores, memory, diskSize, vmId, host, bios, cpu, scsiController, pci, volumes, mac, networkDevices, datastore, bridge, vlan, diskCache, onBoot, smbiosSerial, ephemeral, adopt, tpm
# network.podSubnets[0]: 10.100.0.0/16 overlaps 10.96.0.0/12 (the default) in network.serviceSubnets; use separate ranges for nodes, pods and services
# network.gateway: 192.168.1.131 is also the address of worker-01; give the gateway an address that no node has
# nodes[2].name: worker-01 is also the name of the node at 192.168.1.131; give each node its own name
# nodes[2].address: 192.168.1.131 is also the address of worker-01; give each node its own address
# nodes[1].image: gpu is the image of worker-01, but is not declared; add it to images, or remove the key to use default
# nodes[1].pci[0].mapping: gpu1 is not a declared mapping; add it to platform.pciMappings (did you mean "gpu0"?)
config:
  talos-stacks:cluster:
    name: demo
    versions: {talos: v1.13.9, kubernetes: 1.36, contract: v1.13}
    secrets: {generate: true}
    network:
      nodes: 192.168.1.0/24
      gateway: 192.168.1.131
      vip: 192.168.1.120
      podSubnets: [10.100.0.0/16]
    images:
      default:
        extensions: [siderolabs/qemu-guest-agent]
    platform:
      kind: proxmox
      endpoint: https://pve.example.internal:8006
      host: pve
      datastore: local-lvm
      pciMappings: [gpu0]
      cpu: kvm64
    nodes:
    - {name: cp-01, role: master, address: 192.168.1.121, cores: 4, memory: 8192}
    - name: worker-01
      role: worker
      address: 192.168.1.131
      cores: 4
      memory: 8192
      image: gpu
      pci:
      - {mapping: gpu1}
    - {name: worker-01, role: worker, address: 192.168.1.131, cores: 4, memory: 8192, vmId: 141, rack: 3}
