# platform.link: cannot be used on hcloud, which boots the machines and configures their network; remove it, or remove platform.talosPlatform and use the metal image
# network.gateway: cannot be used on hcloud, which boots the machines and configures their network; remove it, or remove platform.talosPlatform and use the metal image
# nodes[0].link: cannot be used on hcloud, which boots the machines and configures their network; remove it, or remove platform.talosPlatform and use the metal image
# nodes[0].bmc: cannot be used on hcloud, which boots the machines and configures their network; remove it, or remove platform.talosPlatform and use the metal image
config:
  talos-stacks:cluster:
    name: demo
    versions: default
    platform: {kind: bare-metal, talosPlatform: hcloud, link: {name: eth0}}
    network: {nodes: 203.0.113.0/24, gateway: 203.0.113.1}
    nodes:
    - {name: cp-01, role: controlplane, address: 203.0.113.17, link: {name: eth1}, bmc: {url: "https://bmc.example.net"}}
