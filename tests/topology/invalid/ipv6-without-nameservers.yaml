# network.nameservers: is required because Talos's default DNS servers are IPv4; add a DNS server with an IPv6 address
config:
  talos-stacks:cluster:
    name: demo
    versions: default
    network:
      nodes: 'fd00:1::/64'
      gateway: 'fe80::1'
      vip: 'fd00:1::120'
      interface: eno1
    firewall: {talosApi: 'fd00:9::/64', kubernetesApi: '::/0'}
    platform: {kind: bare-metal}
    nodes:
    - {name: cp-01, role: controlplane, address: 'fd00:1::121', installDisk: {serial: S1}}
    - {name: worker-01, role: worker, address: 'fd00:1::131', installDisk: {serial: S2}}
