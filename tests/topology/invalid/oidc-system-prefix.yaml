# apiServer.oidc.groupsPrefix: system: would map OIDC names to built-in Kubernetes names such as system:masters; use another prefix
config:
  talos-stacks:cluster:
    name: demo
    versions: default
    network: {nodes: 192.168.1.0/24, gateway: 192.168.1.1, vip: 192.168.1.120}
    apiServer: {oidc: {issuer: "https://login.example.net", clientId: kubernetes, usernamePrefix: "oidc:", groupsPrefix: "system:"}}
    platform: {kind: proxmox, endpoint: "https://pve.example.internal:8006", host: pve, datastore: local-lvm}
    nodes:
    - {name: cp-01, role: controlplane, address: 192.168.1.121, cores: 4, memory: 8192}
