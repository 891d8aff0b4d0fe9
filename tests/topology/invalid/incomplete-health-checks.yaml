# rollout.healthChecks[0].kind: Volume cannot be combined with the preset longhorn; remove it, or write a separate check without a preset
# rollout.healthChecks[1]: lacks apiVersion and expr; set apiVersion, kind and expr, or name a preset
# rollout.healthChecks[2]: must hold for 7200 s, but rollout.healthCheckTimeout is 7200 s; raise the timeout, or lower holdFor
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
    rollout:
      healthChecks:
      - {preset: longhorn, kind: Volume}
      - {kind: StatefulSet}
      - {preset: rook-ceph, holdFor: 7200}
