# images.default.overlay.name: rpi_5 is not available for Talos v1.11.6; use Talos v1.12.3 or later
config:
  talos-stacks:cluster:
    name: demo
    versions: {talos: v1.11.6, kubernetes: v1.34.0, contract: v1.11}
    secrets: {generate: true}
    network: {nodes: 192.168.1.0/24, gateway: 192.168.1.1, vip: 192.168.1.120}
    images:
      default: {overlay: {image: siderolabs/sbc-raspberrypi, name: rpi_5}}
    platform:
      kind: proxmox
      endpoint: https://pve.example.internal:8006
      host: pve
      datastore: local-lvm
    nodes:
    - {name: cp-01, role: controlplane, address: 192.168.1.121, cores: 4, memory: 8192}
    - {name: worker-01, role: worker, address: 192.168.1.131, cores: 4, memory: 8192}
