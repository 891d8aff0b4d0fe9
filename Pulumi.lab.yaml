# yaml-language-server: $schema=docs/stack.schema.json
# The lab: three control plane nodes and two workers, simulated on this computer. Start it with `talos-stacks rehearse`.
# All addresses are loopback addresses, so that the lab also runs where network namespaces are not allowed.
config:
  talos-stacks:cluster:
    name: lab
    versions:
      talos: v1.15.0 # change this to upgrade Talos
      kubernetes: v1.36.8
      contract: v1.15 # the config format; only `talos-stacks raise-contract` changes it
    network:
      nodes: 127.0.10.0/24
      vip: 127.0.10.5 # the Kubernetes API is at https://127.0.10.5:6443
      interface: eth0
    imageFactory: https://127.0.10.2:8443 # the simulated Image Factory
    images:
      default: { extensions: [siderolabs/iscsi-tools, siderolabs/util-linux-tools] }
    platform: { kind: bare-metal }
    nodes:
      - { name: lab-controlplane-01, role: controlplane, address: 127.0.10.11, installDisk: { busPath: /pci0000:00/0000:00:05.0/virtio2 } }
      - { name: lab-controlplane-02, role: controlplane, address: 127.0.10.12, installDisk: { busPath: /pci0000:00/0000:00:05.0/virtio2 } }
      - { name: lab-controlplane-03, role: controlplane, address: 127.0.10.13, installDisk: { busPath: /pci0000:00/0000:00:05.0/virtio2 } }
      - { name: lab-worker-01, role: worker, address: 127.0.10.21, installDisk: { busPath: /pci0000:00/0000:00:05.0/virtio2 } }
      - { name: lab-worker-02, role: worker, address: 127.0.10.22, installDisk: { busPath: /pci0000:00/0000:00:05.0/virtio2 } }
