# backup.recipients[0]: "ssh-ed25519 AAAA" is not an age recipient; use a public key that starts with age1, as `talos-stacks etcd key` prints it
config:
  talos-stacks:cluster:
    name: demo
    versions: default
    network: {nodes: 10.1.0.0/24}
    endpoint: https://k8s.example.net:6443
    platform: {kind: bare-metal}
    backup: {recipients: [ssh-ed25519 AAAA], to: backups}
    nodes:
    - {name: cp-01, role: controlplane, address: 10.1.0.11, installDisk: /dev/disk/by-id/cp-01}
