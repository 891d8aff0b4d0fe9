# roles.db.workersAtOnce: 0% is not a number or a percentage; use digits without quotes, or a whole percentage from 1% to 100%
# roles.main.workersAtOnce: 2 does not apply to control plane nodes, which always change one at a time; remove it
# rollout.workersAtOnce: 150% is not a number or a percentage; use digits without quotes, or a whole percentage from 1% to 100%
# rollout.soak: -1 is too small; use 0 or more
# rollout.drain.loadBalancerDelay: -1 is too small; use 0 or more
config:
  talos-stacks:cluster:
    name: demo
    versions: default
    secrets: {generate: true}
    network: {nodes: 192.168.1.0/24, gateway: 192.168.1.1, vip: 192.168.1.120}
    images:
      default:
        extensions: [siderolabs/qemu-guest-agent]
    platform:
      kind: proxmox
      endpoint: https://pve.example.internal:8006
      host: pve
      datastore: local-lvm
      pciMappings: [gpu0]
    nodes:
    - {name: cp-01, role: controlplane, address: 192.168.1.121, cores: 4, memory: 8192}
    - {name: worker-01, role: worker, address: 192.168.1.131, cores: 4, memory: 8192}
    roles: {db: {workersAtOnce: 0%}, main: {machineType: controlplane, workersAtOnce: 2}}
    rollout: {workersAtOnce: 150%, soak: -1, drain: {loadBalancerDelay: -1}}
