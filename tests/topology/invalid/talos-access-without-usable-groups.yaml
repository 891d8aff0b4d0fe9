# apiServer.oidc.groupsClaim: is not set, so OIDC users have no groups and talosAccess applies to nobody; set it to a claim such as groups
# talosAccess.system:authenticated: is a built-in Kubernetes group, which can include every pod or every user; use a group of your identity provider
config:
  talos-stacks:cluster:
    name: demo
    versions: default
    network: {nodes: 192.168.1.0/24, gateway: 192.168.1.1, vip: 192.168.1.120}
    apiServer: {oidc: {issuer: "https://login.example.net", clientId: kubernetes, usernamePrefix: "oidc:"}}
    talosAccess: {"system:authenticated": "os:reader"}
    platform: {kind: proxmox, endpoint: "https://pve.example.internal:8006", host: pve, datastore: local-lvm}
    nodes:
    - {name: cp-01, role: controlplane, address: 192.168.1.121, cores: 4, memory: 8192}
