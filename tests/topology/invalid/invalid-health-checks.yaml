# rollout.healthChecks[0]: unknown preset "rook-cehp"; did you mean "rook-ceph"? Valid presets: rook-ceph, longhorn, cloudnative-pg
# rollout.healthChecks[1].expr: "status.readyReplicas = 3" is not valid CEL: syntax error at column 22; use standard CEL with the variables apiVersion, kind, metadata, spec, status, data, object
# rollout.healthChecks[2].expr: "staus.readyReplicas == 3" is not valid CEL: unknown variable staus; use standard CEL with the variables apiVersion, kind, metadata, spec, status, data, object
# rollout.healthChecks[3].kind: Secret cannot be checked, because the progress shows the values that a check reads; check another kind
# rollout.healthChecks[4].expr: "'status.ready'" is never true; compare a field, as in "status.phase == 'Ready'"
# rollout.healthChecks[4].heartbeat: "'status.at'" never changes; name a field that the operator updates, such as status.lastProbeTime
# rollout.healthChecks[5].labelSelector: is a string, not a mapping; list the labels directly, as in labelSelector: { app: broker }
# rollout.healthChecks[5].holdFor: 5m is a string, not an integer; use 300: the value is in seconds, without a suffix
# rollout.healthChecks[5].timeout: unknown key; use rollout.healthCheckTimeout, which applies to all checks
# rollout.workloadCheck.excludeNamespaces[0]: CI is not a valid name; use at most 63 lowercase letters, digits and hyphens, with no hyphen at either end (RFC 1123)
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
      healthCheckTimeout: 60
      workloadCheck: {excludeNamespaces: [CI]}
      healthChecks:
      - rook-cehp
      - {apiVersion: apps/v1, kind: StatefulSet, expr: status.readyReplicas = 3}
      - {apiVersion: apps/v1, kind: StatefulSet, expr: staus.readyReplicas == 3}
      - {apiVersion: v1, kind: Secret, expr: has(data.key)}
      - {apiVersion: v1, kind: Pod, expr: "'status.ready'", heartbeat: "'status.at'"}
      - {preset: longhorn, labelSelector: app=db, holdFor: 5m, timeout: 600}
