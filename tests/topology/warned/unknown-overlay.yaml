# images.default.overlay.image: siderolabs/sbc-rasberrypi is not a known overlay; check the name (did you mean "siderolabs/sbc-raspberrypi"?), unless your Image Factory provides it
# images.five.overlay.name: rpi-5 is not a known board of siderolabs/sbc-raspberrypi; check the name (did you mean "rpi_5"?), unless your Image Factory provides it
config:
  talos-stacks:cluster:
    name: demo
    versions: default
    secrets: {generate: true}
    network: {nodes: 192.168.1.0/24, gateway: 192.168.1.1, vip: 192.168.1.120}
    images:
      default:
        overlay: {image: siderolabs/sbc-rasberrypi, name: rpi_generic}
      five: {overlay: {image: siderolabs/sbc-raspberrypi, name: rpi-5}}
    platform:
      kind: proxmox
      endpoint: https://pve.example.internal:8006
      host: pve
      datastore: local-lvm
    nodes:
    - {name: cp-01, role: controlplane, address: 192.168.1.121, cores: 4, memory: 8192}
    - {name: worker-01, role: worker, address: 192.168.1.131, cores: 4, memory: 8192, image: five}
