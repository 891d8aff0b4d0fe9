# talhelper projects, in the format that topf.yaml describes. `cluster` and `nodes` hold keys of talconfig.yaml.
addresses_by_dhcp:
  cluster: { clusterName: prod, endpoint: "https://10.1.0.11:6443", talosVersion: v1.13.9, kubernetesVersion: v1.33.1 }
  nodes:
    cp-1: { hostname: cp-1, ipAddress: 10.1.0.11, controlPlane: true, installDiskSelector: { serial: S1 } }
    worker-1: { hostname: worker-1, ipAddress: 10.1.0.21, controlPlane: false, installDiskSelector: { serial: S2 } }
  files: { talsecret.yaml: "" }
a_vip_on_dhcp:
  cluster:
    talosVersion: v1.11.6
    endpoint: https://10.1.0.10:6443
    controlPlane: { networkInterfaces: [{ deviceSelector: { physical: true }, dhcp: true, vip: { ip: 10.1.0.10 } }] }
  waived: [vip]
a_bond_and_a_second_address:
  cluster: { talosVersion: v1.11.6 }
  nodes:
    worker-1:
      ipAddress: 10.1.0.21, 10.2.0.21
      networkInterfaces:
        - interface: bond0
          bond: { mode: 802.3ad, deviceSelectors: [{ driver: ixgbe }] }
          addresses: [10.1.0.21/24]
          routes: [{ network: 0.0.0.0/0, gateway: 10.1.0.1 }]
          vlans: [{ vlanId: 2, addresses: [10.2.0.21/24] }]
inline_patches_as_json:
  cluster:
    talosVersion: v1.11.6
    patches: ['[{"op": "add", "path": "/machine/sysctls", "value": {"vm.swappiness": "10"}}]']
    controlPlane: { patches: ['[{"op": "remove", "path": "/cluster/apiServer/admissionControl"}]'] }
a_node_that_overrides_its_role:
  cluster:
    worker: { nodeLabels: { example.net/rack: r1 }, patches: ["machine: { sysctls: { vm.swappiness: '20' } }"] }
  nodes:
    worker-1: { nodeLabels: { example.net/disk: fast }, overridePatches: true, patches: ["@./patches/pods.yaml"] }
    worker-2: { hostname: worker-2, ipAddress: 10.1.0.22, controlPlane: false, installDiskSelector: { serial: S3 } }
  files: { patches/pods.yaml: "machine: { kubelet: { extraConfig: { maxPods: 200 } } }" }
encrypted_secrets:
  files:
    talsecret.yaml: null
    talsecret.sops.yml: "{ cluster: { id: 'ENC[AES256_GCM,data:AA==,type:str]' }, sops: { age: [{ recipient: age1ours }] } }"
an_address_in_a_variable:
  nodes: { worker-1: { ipAddress: "${WORKER}" } }
  files: { talenv.yaml: "WORKER: 10.1.0.21" }
  options: [--worker=worker-1=10.1.0.21]
an_extension_service_with_a_key_in_a_variable:
  cluster:
    worker:
      schematic: { customization: { systemExtensions: { officialExtensions: [siderolabs/tailscale] } } }
      extensionServices: [{ name: tailscale, environment: ["TS_AUTHKEY=${KEY}"] }]
  files: { talenv.yaml: "KEY: hush-vpn" }
  has: { images: { default: {}, image1: { extensions: [siderolabs/tailscale] } } }
secure_boot_beside_a_board:
  nodes:
    cp-1: { machineSpec: { secureboot: true } }
    worker-1:
      schematic:
        overlay: &board { image: siderolabs/sbc-raspberrypi, name: rpi_generic }
        customization: { extraKernelArgs: &arguments [net.ifnames=0, talos.platform=metal] }
  has: { images: { default: { secureBoot: true }, image1: { overlay: *board, extraKernelArgs: *arguments } } }
extensions_that_are_not_sorted:
  cluster:
    worker: { schematic: { customization: { systemExtensions: { officialExtensions: [siderolabs/zfs, siderolabs/drbd] } } } }
  waived: [installer]
an_installer_of_ones_own:
  nodes: { cp-1: { talosImageURL: "registry.example.net:5000/talos" } }
  waived: [installer]
host_names_that_dhcp_gives:
  nodes: { cp-1: { ignoreHostname: true }, worker-1: { ignoreHostname: true } }
