# yaml-language-server: $schema=docs/stack.schema.json
# A homelab on one Proxmox VE host: one control plane node, one worker and one GPU worker.
# `talos-stacks rehearse --stack homelab` deploys it to simulated machines at these addresses. Nothing real is changed.
# Before a preview, set the API token: pulumi config set --secret proxmoxApiToken
config:
  talos-stacks:cluster:
    name: homelab
    versions:
      talos: v1.15.0 # change this to upgrade Talos
      kubernetes: v1.36.8
      contract: v1.15 # the config format; only `talos-stacks raise-contract` changes it
    network:
      nodes: 192.168.1.0/24
      gateway: 192.168.1.1
      nameservers: [192.168.1.1]
      vip: 192.168.1.120 # the Kubernetes API is at https://192.168.1.120:6443
    kubelet:
      # metrics-server needs kubelet serving certificates that the cluster CA has signed.
      servingCertificates: { approver: v0.12.1, metricsServer: v0.9.1 }
    images:
      default: { extensions: [siderolabs/qemu-guest-agent] }
      # Only the GPU node gets the driver. A patch in patches/node/ loads its kernel modules.
      gpu:
        extensions:
          - siderolabs/qemu-guest-agent
          - siderolabs/nvidia-open-gpu-kernel-modules-production
          - siderolabs/nvidia-container-toolkit-production
    manifests:
      folders: [nvidia-pods] # the RuntimeClass and the device plugin (docs/how-to/gpu.md)
    platform:
      kind: proxmox
      endpoint: https://pve.example.internal:8006
      host: pve
      datastore: local-lvm
    # Memory is in MiB. The VM ID defaults to the last octet of the address; set vmId to override it.
    nodes:
      - { name: talos-controlplane-01, role: controlplane, address: 192.168.1.121, cores: 4, memory: 8192 }
      - { name: talos-worker-01, role: worker, address: 192.168.1.122, cores: 4, memory: 8192 }
      # Create the mapping gpu0 in Proxmox under Datacenter > Resource Mappings.
      - { name: talos-gpu-01, role: worker, address: 192.168.1.123, cores: 8, memory: 12288, image: gpu, pci: [{ mapping: gpu0 }] }
