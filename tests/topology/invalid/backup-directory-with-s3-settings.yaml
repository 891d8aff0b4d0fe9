# backup.endpoint: https://s3.example.net applies only to a bucket, but backup.to is a directory; remove it, or set backup.to to s3://bucket/prefix
config:
  talos-stacks:cluster:
    name: demo
    versions: default
    network: {nodes: 10.1.0.0/24}
    endpoint: https://k8s.example.net:6443
    platform: {kind: bare-metal}
    backup: {recipients: [age169ez4fgavpmrfzjnzwqwh9p8fkvedn65gxf2xmg8fvxp78fmhpmsl42fp7], to: backups, endpoint: https://s3.example.net}
    nodes:
    - {name: cp-01, role: controlplane, address: 10.1.0.11, installDisk: /dev/disk/by-id/cp-01}
