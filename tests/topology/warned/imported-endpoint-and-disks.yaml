# endpoint: https://192.168.1.121:6443 points only to the node cp-01; use a load balancer address, a DNS name or network.vip instead
# nodes[0].installDisk: is ambiguous on cp-01, cp-02 and cp-03, so installing Talos again may erase another disk; before you reset a node, use the serial, wwid or busPath from `talosctl get disks`
config:
  talos-stacks:cluster:
    name: demo
    versions: default
    secrets: {importFrom: machineSecrets}
    endpoint: https://192.168.1.121:6443
    network: {nodes: 192.168.1.0/24}
    platform: {kind: bare-metal}
    nodes:
    - {name: cp-01, role: controlplane, address: 192.168.1.121, installDisk: {path: /dev/sda, ambiguous: true}}
    - {name: cp-02, role: controlplane, address: 192.168.1.122, installDisk: {path: /dev/sda, ambiguous: true}}
    - {name: cp-03, role: controlplane, address: 192.168.1.123, installDisk: {path: /dev/sda, ambiguous: true}}
