# manifests.folders[0]: demo is the directory that this cluster's charts are rendered into; use another name
config:
  talos-stacks:cluster:
    name: demo
    versions: default
    network: {nodes: 10.1.0.0/24}
    endpoint: https://k8s.example.net:6443
    platform: {kind: bare-metal}
    manifests: {folders: [demo]}
    nodes:
    - {name: cp-01, role: controlplane, address: 10.1.0.11, installDisk: /dev/disk/by-id/cp-01}
