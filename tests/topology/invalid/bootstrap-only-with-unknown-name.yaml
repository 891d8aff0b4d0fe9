# manifests.bootstrapOnly[0]: cillium is in neither manifests.charts nor manifests.folders; did you mean "cilium"?
config:
  talos-stacks:cluster:
    name: demo
    versions: default
    network: {nodes: 10.1.0.0/24}
    endpoint: https://k8s.example.net:6443
    platform: {kind: bare-metal}
    manifests: {folders: [cilium], bootstrapOnly: [cillium]}
    nodes:
    - {name: cp-01, role: controlplane, address: 10.1.0.11, installDisk: /dev/disk/by-id/cp-01}
