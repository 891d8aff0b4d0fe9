# manifests.gitops.knownHosts: applies only to Flux with an SSH repository; remove it; Argo CD takes host keys in its chart values (configs.ssh.extraHosts)
config:
  talos-stacks:cluster:
    name: demo
    versions: default
    network: {nodes: 10.1.0.0/24}
    endpoint: https://k8s.example.net:6443
    platform: {kind: bare-metal}
    manifests:
      folders: [argocd]
      gitops: {tool: argocd, repository: https://git.example.net/clusters, path: demo, revision: main, knownHosts: [git.example.net ssh-ed25519 AAAA]}
    nodes:
    - {name: cp-01, role: controlplane, address: 10.1.0.11, installDisk: /dev/disk/by-id/cp-01}
