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
  addresses: { worker-2: 10.1.0.22 }
  files: { patches/pods.yaml: "machine: { kubelet: { extraConfig: { maxPods: 200 } } }" }
static_links_with_a_vip_and_a_schematic_by_id:
  cluster:
    endpoint: https://10.1.0.10:6443
    talosVersion: ${talosVersion}
    additionalApiServerCertSans: [10.1.0.10]
  nodes:
    cp-1:
      installDisk: /dev/sda
      installDiskSelector: null
      talosImageURL: factory.talos.dev/installer/613e1592b2da41ae5e265e8789429f22e121aab91cb4deb6bc3c0b6262961245
      networkInterfaces:
        - deviceSelector: { hardwareAddr: "02:00:00:00:00:11" }
          addresses: [10.1.0.11/24]
          routes: &routes [{ network: 0.0.0.0/0, gateway: 10.1.0.1 }]
          mtu: 1500
          vip: { ip: 10.1.0.10 }
    worker-1:
      networkInterfaces: [{ interface: eth0, addresses: [10.1.0.21/24], routes: *routes }]
  files:
    talenv.yaml: "talosVersion: v1.13.9 # a comment"
    images/storage.yaml: "customization: { systemExtensions: { officialExtensions: [siderolabs/iscsi-tools, siderolabs/util-linux-tools] } }"
  plaintext: [siderolabs/util-linux-tools, "vip: 10.1.0.10"]
encrypted_values_everywhere:
  cluster:
    patches:
      - "@./patches/hosts.sops.yaml"
      - "@./patches/proxy.yaml"
      - |
        machine:
          nodeAnnotations:
            example.net/login: '{{ "${user}:${word}" | b64enc }}'
            example.net/cluster: '{{ .ClusterConfig.ClusterID }}'
            example.net/${word}: "pin ${pin}, ${cut}"
    inlineManifests: [{ name: motto, contents: "@./motto.sops.yaml" }]
    worker:
      machineFiles: [{ path: /var/etc/motd, op: create, permissions: 420, content: "@./motd.txt", skipEnvsubst: true }]
      schematic: { customization: { systemExtensions: { officialExtensions: [siderolabs/nut-client] } } }
      extensionServices:
        - name: nut-client
          configFiles: [{ mountPath: /usr/local/etc/nut/upsmon.conf, content: "MONITOR ups 1 ${user} ${word} secondary\n" }]
  files:
    talsecret.yaml: null
    talsecret.sops.yml: ""
    talenv.sops.yaml: "user: me\nword: hush\npin: 481516\ncut: HUSH$UPPER-and-lower\ntime: 192.0.2.77\n"
    talenv.yaml: "proxy: hush-proxy"
    patches/hosts.sops.yaml: |
      machine:
        sysctls: { kernel.domainname: hush-domain, vm.swappiness: "17" }
      ---
      { apiVersion: v1alpha1, kind: TimeSyncConfig, ntp: { servers: [hush.example.net] } }
    patches/proxy.yaml: |
      machine:
        env: { no_proxy: "${proxy},${time},${FROM_SHELL}" }
    motto.sops.yaml: |
      apiVersion: v1
      kind: ConfigMap
      metadata: { name: motto, namespace: default }
      data: { motto: "hush, it's\nhush all over\n" }
    motd.txt: "hush, little node\n"
  environment: { FROM_SHELL: hush-shell }
  encrypted:
    talsecret.sops.yml: .
    talenv.sops.yaml: .
    patches/hosts.sops.yaml: domainname|servers
    motto.sops.yaml: ^data$
    motd.txt: .
  plaintext: ['vm.swappiness: "17"']
settings_in_variables_and_files_in_folders:
  cluster: { clusterName: "${NAME}", worker: { filenameTmpl: "{{ .Hostname }}/config.yaml" } }
  nodes: { worker-1: { ipAddress: "${WORKER}", nodeLabels: { example.net/cluster: "${NAME}" } } }
  files: { talenv.yaml: "WORKER: 10.1.0.21\nNAME: basement" }
  has: { name: basement }
an_extension_service_with_a_key_in_a_variable:
  cluster:
    worker:
      schematic: { customization: { systemExtensions: { officialExtensions: [siderolabs/tailscale] } } }
      extensionServices: [{ name: tailscale, environment: ["TS_AUTHKEY=${KEY}"] }]
  files: { talenv.yaml: "KEY: hush-vpn" }
  has: { images: { default: {}, tailscale: { extensions: [siderolabs/tailscale] } } }
secure_boot_beside_a_board:
  nodes:
    cp-1: { machineSpec: { secureboot: true } }
    worker-1:
      schematic:
        overlay: &board { image: siderolabs/sbc-raspberrypi, name: rpi_generic }
        customization: { extraKernelArgs: &arguments [net.ifnames=0, talos.platform=metal] }
  has:
    images:
      default: { secureBoot: true }
      rpi-generic: { overlay: *board, extraKernelArgs: *arguments, architecture: arm64 }
extensions_that_are_not_sorted:
  waived: [extension-waits]
  cluster:
    worker: { schematic: { customization: { systemExtensions: { officialExtensions: [siderolabs/zfs, siderolabs/drbd] } } } }
an_installer_of_ones_own:
  nodes: { cp-1: { talosImageURL: "registry.example.net:5000/talos" } }
host_names_that_dhcp_gives_and_one_config_for_two_machines:
  nodes: { cp-1: { ignoreHostname: true }, worker-1: { ignoreHostname: true, ipAddress: "10.1.0.21, 10.1.0.22" } }
  options: [--worker=shed=10.1.0.22]
  addresses: { worker-1: null, worker-1-1: 10.1.0.21, shed: 10.1.0.22 }
