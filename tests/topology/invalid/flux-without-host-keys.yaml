# manifests.gitops.knownHosts: is required for Flux to trust the host over SSH; add the output of `ssh-keyscan` for the host, after verifying it with the host's owner
config:
  talos-stacks:cluster:
    name: demo
    versions: default
    network: {nodes: 10.1.0.0/24}
    endpoint: https://k8s.example.net:6443
    platform: {kind: bare-metal}
    manifests:
      folders: [flux]
      gitops: {tool: flux, repository: ssh://git@git.example.net/clusters, path: demo, revision: main}
    nodes:
    - {name: cp-01, role: controlplane, address: 10.1.0.11, installDisk: /dev/disk/by-id/cp-01}
