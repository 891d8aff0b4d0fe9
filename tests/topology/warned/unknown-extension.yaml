# images.default.extensions: siderolabs/brand-new is not a known system extension; check that your Image Factory has it for Talos v1.14.9, or the image cannot be downloaded
config:
  talos-stacks:cluster:
    name: demo
    versions: {talos: v1.14.9, kubernetes: v1.36.2, contract: v1.14}
    secrets: {generate: true}
    allowSchedulingOnControlPlanes: true
    network: {nodes: 10.0.0.0/24, gateway: 10.0.0.1, interface: eth0}
    images: {default: {extensions: [siderolabs/brand-new]}}
    platform: {kind: bare-metal}
    nodes:
      - {name: cp1, role: controlplane, address: 10.0.0.11, installDisk: {serial: S1}}
