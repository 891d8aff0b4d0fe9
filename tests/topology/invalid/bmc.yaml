# nodes[1].bmc.url: https://10.0.0.21/redfish/v1/ is also the BMC of cp-01; use the URL of the BMC of worker-01
# nodes[2].bmc.bootInterface: is needed, because the ISO of worker-02 has a static address and needs the name of a port; set it to the port's kernel name, such as eno1; for a bond, use one of its members
# nodes[3].bmc.bootInterface: eno1 has no effect with DHCP; remove it, or set dhcp: false
config:
  talos-stacks:cluster:
    name: demo
    versions: default
    secrets: {generate: true}
    network: {nodes: 192.168.1.0/24, gateway: 192.168.1.1}
    platform: {kind: bare-metal}
    roles: {rack: {nodes: {installDisk: {serial: S4X2}}}}
    nodes:
    - {name: cp-01, role: controlplane, address: 192.168.1.121, installDisk: {serial: S4X1}, bmc: {url: "https://10.0.0.21"}}
    - {name: worker-01, role: rack, address: 192.168.1.131, bmc: {url: "https://10.0.0.21/redfish/v1/"}}
    - {name: worker-02, role: rack, address: 192.168.1.132, bmc: {url: "https://10.0.0.32", dhcp: false}}
    - {name: worker-03, role: rack, address: 192.168.1.133, bmc: {url: "https://10.0.0.33", bootInterface: eno1}}
