# manifests.charts.two.podSecurity: privileged has no effect on the built-in namespace kube-system; remove it, or give the chart its own namespace
config:
  talos-stacks:cluster:
    name: demo
    versions: default
    network: {nodes: 10.1.0.0/24}
    endpoint: https://k8s.example.net:6443
    platform: {kind: bare-metal}
    manifests:
      charts:
        one: {repository: https://charts.example.net, version: 1.2.3, namespace: storage, podSecurity: privileged}
        two: {repository: https://charts.example.net, version: 1.2.3, podSecurity: privileged}
    nodes:
    - {name: cp-01, role: controlplane, address: 10.1.0.11, installDisk: /dev/disk/by-id/cp-01}
