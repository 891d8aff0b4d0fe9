# endpoint: is required because apiServer.loadBalancers has several addresses; set the URL that resolves to the load balancers, such as https://k8s.example.net:6443
config:
  talos-stacks:cluster:
    name: demo
    versions: default
    secrets: {generate: true}
    network: {nodes: 10.1.0.0/24}
    apiServer: {loadBalancers: [10.9.0.5, 10.9.0.6]}
    platform: {kind: bare-metal}
    zones: {}
    nodes:
    - {name: cp-01, role: controlplane, address: 10.1.0.11, installDisk: /dev/disk/by-id/cp-01}
