# network.pods: unknown key; valid keys: gateway, nameservers, timeServers, proxy, registryMirrors, nodes, vip, interface, cni, cniPorts, kubeProxy, podSubnets, serviceSubnets, dnsDomain, discovery, exactAddresses
# node: unknown key; valid keys: name, versions, architecture, secrets, imported, endpoint, network, apiServer, talosAccess, remoteAccess, kubelet, manifests, firewall, imageFactory, images, zones, roles, platform, nodes, kubeadm, allowSchedulingOnControlPlanes, bootstrapNode, bootstrap, rollout, backup, data, waivers
# nodes[2].address: 192.168.1.121 is also the address of cp-01; give each node its own address
config:
  talos-stacks:cluster:
    name: demo
    versions: default
    secrets: {generate: true}
    network: {nodes: 192.168.1.0/24, gateway: 192.168.1.1, vip: 192.168.1.120, pods: 10.244.0.0/16}
    images:
      default:
        extensions: [siderolabs/qemu-guest-agent]
    platform:
      kind: proxmox
      endpoint: https://pve.example.internal:8006
      host: pve
      datastore: local-lvm
    node: []
    nodes:
    - {name: cp-01, role: controlplane, address: 192.168.1.121, cores: 4, memory: 8192}
    - {name: worker-01, role: worker, address: 192.168.1.131, cores: 4, memory: 8192}
    - {name: x-01, role: worker, address: 192.168.1.121, cores: 4, memory: 8192, vmId: 900}
