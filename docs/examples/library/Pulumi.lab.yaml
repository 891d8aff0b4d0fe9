# Two simulated machines. Rehearse with `talos-stacks rehearse`.
config:
  talos-stacks:cluster:
    name: lab
    versions: { talos: v1.15.0, kubernetes: v1.36.8, contract: v1.15 }
    network: { nodes: 127.0.10.0/24, interface: eth0 }
    imageFactory: https://127.0.10.2:8443 # the lab's Image Factory
    platform: { kind: bare-metal }
    roles:
      worker: { labels: { node-role.kubernetes.io/worker: "" } }
    nodes:
      - { name: controlplane-01, role: controlplane, address: 127.0.10.11, installDisk: { busPath: /pci0000:00/0000:00:05.0/virtio2 } }
      - { name: worker-01, role: worker, address: 127.0.10.21, installDisk: { busPath: /pci0000:00/0000:00:05.0/virtio2 } }
