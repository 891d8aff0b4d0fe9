# manifests.gitops.tool: argocd is not installed by any chart or folder; add the chart argo-cd to manifests.charts, or its manifests to manifests.folders
config:
  talos-stacks:cluster:
    name: demo
    versions: default
    network: {nodes: 10.1.0.0/24}
    endpoint: https://k8s.example.net:6443
    platform: {kind: bare-metal}
    manifests:
      gitops: {tool: argocd, repository: ssh://git@git.example.net/clusters, path: demo, revision: main}
    nodes:
    - {name: cp-01, role: controlplane, address: 10.1.0.11, installDisk: /dev/disk/by-id/cp-01}
