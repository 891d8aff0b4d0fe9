# remoteAccess.talosEndpoints[0]: 192.168.1.120 is the VIP, which is gone when etcd needs a repair; list control plane nodes that stay
# remoteAccess.talosEndpoints[2]: 192.168.1.131 is the worker worker-1, and workers do not proxy; list control plane nodes that stay
config:
  talos-stacks:cluster:
    name: demo
    versions: default
    network: {nodes: 192.168.1.0/24, gateway: 192.168.1.1, interface: eno1, vip: 192.168.1.120}
    remoteAccess: {talosEndpoints: [192.168.1.120, 192.168.1.121, 192.168.1.131]}
    platform: {kind: bare-metal}
    nodes:
    - {name: cp-1, role: controlplane, address: 192.168.1.121, installDisk: {serial: S4X1}}
    - {name: worker-1, role: worker, address: 192.168.1.131, installDisk: {serial: S4X2}}
