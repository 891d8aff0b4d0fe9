# nodes[0].bmc.url: http://10.0.0.21 is not an https:// URL; use https://host or https://host:port
# nodes[1].bmc.url: is a URL with credentials; remove the credentials, and use https://host or https://host:port
# nodes[2].bmc.url: https://10.0.0.32/login is not the URL of a BMC or a Redfish system; use https://HOST or https://HOST/redfish/v1/Systems/ID
# nodes[2].bmc.fingerprint: abc is not a SHA-256 fingerprint; use the 64 digits that `doctor` shows
# nodes[3].bmc.ca: is not a PEM certificate; paste the CA's certificate after `ca: |`, without its key
# nodes[4].bmc.password: unknown key; remove it: secrets belong in the encrypted stack config (talos-stacks pulumi config set --secret)
config:
  talos-stacks:cluster:
    name: demo
    versions: default
    secrets: {generate: true}
    network: {nodes: 192.168.1.0/24, gateway: 192.168.1.1}
    platform: {kind: bare-metal}
    roles: {rack: {nodes: {installDisk: {serial: S4X2}}}}
    nodes:
    - {name: cp-01, role: controlplane, address: 192.168.1.121, installDisk: {serial: S4X1}, bmc: {url: "http://10.0.0.21"}}
    - {name: worker-01, role: rack, address: 192.168.1.131, bmc: {url: "https://root:hunter22@10.0.0.31"}}
    - {name: worker-02, role: rack, address: 192.168.1.132, bmc: {url: "https://10.0.0.32/login", fingerprint: abc}}
    - {name: worker-03, role: rack, address: 192.168.1.133, bmc: {url: "https://10.0.0.33", ca: ca.pem}}
    - {name: worker-04, role: rack, address: 192.168.1.134, bmc: {url: "https://10.0.0.34", password: hunter22}}
