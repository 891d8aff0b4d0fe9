# nodes[0].memory: 8GiB is a string, not an integer; use 8192: the value is in MiB, without a suffix
# nodes[0].diskSize: "40 GB" is a string, not an integer; use 40: the value is in GiB, without a suffix
# rollout.timeout: 10m is a string, not an integer; use 600: the value is in seconds, without a suffix
config:
  talos-stacks:cluster:
    name: demo
    versions: default
    network: {nodes: 192.168.1.0/24, gateway: 192.168.1.1}
    platform: {kind: proxmox, endpoint: "https://pve.example.internal:8006", host: pve, datastore: local-lvm}
    rollout: {timeout: 10m}
    nodes:
      - {name: cp-01, role: controlplane, address: 192.168.1.121, cores: 4, memory: 8GiB, diskSize: 40 GB}
