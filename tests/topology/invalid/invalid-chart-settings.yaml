# manifests.charts.cilium.version: 1.x is not a chart version; use an exact version such as 1.19.6, since a range is not reproducible
# manifests.charts.cilium.digest: 0e2f is not a digest; use sha256: and 64 hex digits, as `talos-stacks manifests update` prints it
# manifests.charts.csi.repository: helm.example.net is not a chart repository URL; use https://host/path or oci://host/path, without credentials
# manifests.charts.csi.chart: --debug is not a chart name; use the name in the repository, without a path
# manifests.charts.csi.version: latest is not a chart version; use an exact version such as 1.19.6, since a range is not reproducible
config:
  talos-stacks:cluster:
    name: demo
    versions: default
    network: {nodes: 10.1.0.0/24}
    endpoint: https://k8s.example.net:6443
    platform: {kind: bare-metal}
    manifests:
      charts:
        cilium: {repository: https://helm.cilium.io, version: 1.x, digest: 0e2f}
        csi: {repository: helm.example.net, version: latest, chart: --debug}
    nodes:
    - {name: cp-01, role: controlplane, address: 10.1.0.11, installDisk: /dev/disk/by-id/cp-01}
