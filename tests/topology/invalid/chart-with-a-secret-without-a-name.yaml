# manifests.charts.csi.values.env[0].key: refers to a secret whose name is not a valid config key; use secret("name"), with only letters, digits, - and _ in the name
config:
  talos-stacks:cluster:
    name: demo
    versions: default
    network: {nodes: 10.1.0.0/24}
    endpoint: https://k8s.example.net:6443
    platform: {kind: bare-metal}
    manifests:
      charts:
        csi: {repository: oci://charts.example.net, version: 1.2.3, values: {env: [{key: 'secret("my key")'}]}}
    nodes:
    - {name: cp-01, role: controlplane, address: 10.1.0.11, installDisk: /dev/disk/by-id/cp-01}
