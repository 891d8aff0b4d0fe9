# talosAccess.sso:on-call: means the Kubernetes group sso:sso:on-call, because apiServer.oidc.groupsPrefix is added; write the name as it is in the token
# firewall.kubernetesApi: is empty, so `talos-stacks login` works only from the node networks; add the networks of the people who log in
config:
  talos-stacks:cluster:
    name: demo
    versions: default
    network: {nodes: 192.168.1.0/24, gateway: 192.168.1.1, vip: 192.168.1.120}
    apiServer: {oidc: {issuer: "https://login.example.net", clientId: kubernetes, usernamePrefix: "oidc:", groupsClaim: groups, groupsPrefix: "sso:"}}
    talosAccess: {"sso:on-call": "os:operator"}
    firewall: {talosApi: [192.168.1.0/24]}
    platform: {kind: proxmox, endpoint: "https://pve.example.internal:8006", host: pve, datastore: local-lvm}
    nodes:
    - {name: cp-01, role: controlplane, address: 192.168.1.121, cores: 4, memory: 8192}
