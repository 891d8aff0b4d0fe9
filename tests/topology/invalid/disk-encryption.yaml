# nodes[0].diskEncryption: has no key that lets the node unlock its disks at boot; add tpm, kms or nodeID
# nodes[1].diskEncryption.tpm: true requires a TPM, but the node has none; set tpm: true on the node in the stack file, or use a kms, static or nodeID key
# nodes[2].diskEncryption.tpm: true requires Secure Boot to seal the key with the TPM, but image default is not a Secure Boot image; set secureBoot: true in images.default in the stack file, or use another kind of key
config:
  talos-stacks:cluster:
    name: demo
    versions: default
    network: {nodes: 192.168.1.0/24, gateway: 192.168.1.1, vip: 192.168.1.120}
    platform: {kind: proxmox, endpoint: "https://pve.example.internal:8006", host: pve, datastore: local-lvm}
    nodes:
    - {name: cp-01, role: controlplane, address: 192.168.1.121, cores: 4, memory: 8192, diskEncryption: {passphrase: diskPassphrase}}
    - {name: worker-01, role: worker, address: 192.168.1.131, cores: 4, memory: 8192, diskEncryption: {tpm: true}}
    - {name: worker-02, role: worker, address: 192.168.1.132, cores: 4, memory: 8192, tpm: true, diskEncryption: {tpm: true}}
