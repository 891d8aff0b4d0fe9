# roles.gpu.nodes.memory: little is a string, not an integer; use digits only, without quotes
# roles.gpu.nodes.core: unknown key; valid keys: name, role, address, zone, image, interface, otherLinks, customLinks, retire, hold, replaces, diskEncryption, data, cores, memory, diskSize, vmId, host, bios, cpu, scsiController, pci, volumes, mac, networkDevices, datastore, bridge, vlan, diskCache, onBoot, smbiosSerial, ephemeral, adopt, tpm
# roles.system.machineType: cannot be set for the built-in role system; remove it, or give these nodes a role with another name
# roles.worker.taints: cannot be set for the built-in role worker; remove it, or give these nodes a role with another name
# roles.gpu.labels: has kubernetes.io/gpu, which Kubernetes does not allow a worker to set on itself; use node-role.kubernetes.io/ or your own prefix
config:
  talos-stacks:cluster:
    name: demo
    versions: default
    network: {nodes: 192.168.1.0/24, gateway: 192.168.1.1, vip: 192.168.1.120}
    images: {default: {extensions: [siderolabs/qemu-guest-agent]}}
    platform: {kind: proxmox, endpoint: "https://pve.example.internal:8006", host: pve, datastore: local-lvm}
    roles:
      gpu: {labels: {kubernetes.io/gpu: ""}, nodes: {core: 4, memory: little}}
      system: {machineType: controlplane}
      worker: {taints: {batch: NoSchedule}}
    nodes:
    - {name: cp-01, role: controlplane, address: 192.168.1.121, cores: 4, memory: 8192}
    - {name: gpu, role: gpu, count: 2, address: 192.168.1.131, cores: 4}
