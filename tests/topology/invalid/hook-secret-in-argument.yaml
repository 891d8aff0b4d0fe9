# rollout.hooks.afterRollout: has WEBHOOK in an argument, which would show that secret in the process list; call a script that reads the environment variable WEBHOOK (docs/how-to/hooks.md#give-a-hook-a-secret)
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
      hooks:
        secrets: {WEBHOOK: chatWebhook}
        afterRollout: [curl, "$(WEBHOOK)"]
