# remoteAccess.talosEndpoints[0]: https://vpn.example.net is not a host with an optional port; use a form such as 100.64.0.11 or talos.example.net:50001
# remoteAccess.talosEndpoints[1]: vpn.example.net:70000 is not a host with an optional port; use a form such as 100.64.0.11 or talos.example.net:50001
config:
  talos-stacks:cluster:
    name: demo
    versions: default
    network: {nodes: 192.168.1.0/24, gateway: 192.168.1.1, interface: eno1, vip: 192.168.1.120}
    remoteAccess: {talosEndpoints: ["https://vpn.example.net", "vpn.example.net:70000", "fd00::1", "[fd00::1]:50001", "localhost:50001", "127.0.0.1:50002"]}
    platform: {kind: bare-metal}
    nodes:
    - {name: cp-1, role: controlplane, address: 192.168.1.121, installDisk: {serial: S4X1}}
    - {name: worker-1, role: worker, address: 192.168.1.131, installDisk: {serial: S4X2}}
