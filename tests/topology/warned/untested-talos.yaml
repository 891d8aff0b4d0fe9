# versions.talos: v1.16.0 is untested: its etcd version is not checked, and not all of its changes are known; read its release notes (docs/how-to/upgrade.md#run-an-untested-version)
config:
  talos-stacks:cluster:
    name: demo
    versions: {talos: v1.16.0, kubernetes: v1.36.2, contract: v1.15, allowUntested: true}
    secrets: {generate: true}
    allowSchedulingOnControlPlanes: true
    network: {nodes: 10.0.0.0/24, gateway: 10.0.0.1, interface: eth0}
    platform: {kind: bare-metal}
    nodes:
      - {name: cp1, role: controlplane, address: 10.0.0.11, installDisk: {serial: S1}}
