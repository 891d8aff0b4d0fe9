# firewall: would block a new or replaced machine, because network.nodes has only the nodes' own addresses; use the platform's firewall instead, or put the nodes in a private network and set network.nodes to it
config:
  talos-stacks:cluster:
    name: demo
    versions: default
    platform: {kind: bare-metal, talosPlatform: hcloud}
    network: {nodes: 203.0.113.17/32}
    nodes:
    - {name: cp-01, role: controlplane, address: 203.0.113.17}
    firewall: {talosApi: [192.0.2.0/24], kubernetesApi: [192.0.2.0/24]}
