# roles.gpu.labels."a b": "a b" is not a valid label name; use at most 63 letters, digits, -, _ and ., optionally after a domain prefix and a slash
# roles.gpu.labels."a b": "c d" is not a valid label value; use at most 63 letters, digits, -, _ and ., and quote numbers
config:
  talos-stacks:cluster:
    name: demo
    versions: default
    secrets: {generate: true}
    network: {nodes: 192.168.1.0/24, gateway: 192.168.1.1}
    roles: {gpu: {labels: {"a b": c d}}}
    platform: {kind: proxmox, endpoint: "https://pve.example.net:8006", host: pve, datastore: local-lvm, pciMappings: [gpu0]}
    nodes:
    - {name: cp-01, role: controlplane, address: 192.168.1.121, cores: 4, memory: 8192}
    - {name: worker-01, role: gpu, address: 192.168.1.131, cores: 4, memory: 8192}
