# topf projects. Each one extends the first. `cluster` and `nodes` hold keys of topf.yaml, and `files` the other files. Null removes a key
# or a file, and an empty file gets the machine secrets. `encrypted` has the keys that sops encrypts in a file, `environment` variables, and `options` import flags.
# `executables` lists files, and `symlinks` has the target of each link.
# The rest is expected: `has` stack file keys, `addresses` further nodes, `waived` waivers, and `plaintext` text in any file. Secrets contain "hush".
addresses_by_dhcp:
  cluster: { clusterName: prod, clusterEndpoint: "https://10.1.0.11:6443", talosVersion: 1.13.9, kubernetesVersion: 1.33.1 }
  nodes:
    cp-1: { host: cp-1, ip: 10.1.0.11, role: control-plane }
    worker-1: { host: worker-1, ip: 10.1.0.21, role: worker }
  files:
    secrets.yaml: ""
    all/disk.yaml: "machine: { install: { diskSelector: { serial: S1 } } }"
    all/name.yaml.tpl: '{ apiVersion: v1alpha1, kind: HostnameConfig, auto: "off", hostname: "{{ .Node.Host }}" }'
a_vip_on_dhcp:
  cluster: { clusterEndpoint: "https://10.1.0.10:6443" }
  files:
    all/dhcp.yaml: "{ apiVersion: v1alpha1, kind: DHCPv4Config, name: eth0 }"
    control-plane/vip.yaml: "{ apiVersion: v1alpha1, kind: Layer2VIPConfig, name: 10.1.0.10, link: eth0 }"
a_bond_with_a_vlan_from_a_template:
  cluster: { data: { router: 10.1.0.1 } }
  files:
    all/network/bond.yaml.tpl: |
      { apiVersion: v1alpha1, kind: BondConfig, name: bond0, links: [eno1, eno2], bondMode: active-backup }
      ---
      apiVersion: v1alpha1
      kind: VLANConfig
      name: bond0.20
      parent: bond0
      vlanID: 20
      addresses: [{ address: "{{ .Node.IP }}/23" }]
      routes: [{ gateway: "{{ .Data.router }}" }]
a_node_that_overrides_its_role_and_all_in_json:
  files:
    all/limits.yaml: "machine: { sysctls: { vm.swappiness: '10', fs.file-max: '900000' } }"
    worker/limits.yml: "machine: { sysctls: { vm.swappiness: '20' } }"
    node/worker-1/limits.yaml: '{"machine": {"sysctls": {"vm.swappiness": "30", "fs.file-max": {"$patch": "delete"}}}}'
patches_and_encrypted_secrets_in_other_folders:
  waived: [disk-twice]
  cluster: { patchesDir: shared, secretsPath: keys/prod.sops.yaml }
  files:
    secrets.yaml: null
    keys/prod.sops.yaml: ""
    shared/all/disk.yaml: "machine: { install: { diskSelector: { wwid: naa.5000c500a1b2c3d4 } } }"
    shared/worker/motto.yaml: "machine: { env: { MOTTO: hush-motto } }"
  encrypted: { keys/prod.sops.yaml: ., shared/worker/motto.yaml: . }
encrypted_values_everywhere:
  cluster: { data: { motto: hush-motto, pin: 481516, rack: r7 } }
  files:
    all/labels.yaml.tpl: |
      machine:
        nodeLabels: { example.net/rack: "{{ .Data.rack }}" }
        env: { MOTTO: "say {{ .Data.motto }}", PIN: "{{ .Data.pin }}", SHELL_WORD: "{{ env "FROM_SHELL" }}" }
    node/worker-1/motd.yaml: |
      machine:
        files: [{ path: /var/etc/motd, op: create, permissions: 0o644, content: "hush,\nlittle node\n" }]
  environment: { FROM_SHELL: hush-shell }
  encrypted: { topf.yaml: motto|pin, node/worker-1/motd.yaml: . }
  plaintext: ["example.net/rack: r7"]
secrets_from_a_program_and_a_password_in_the_data:
  cluster: { secretsProvider: ./vault, data: { password: hush-registry } }
  executables: [vault]
  files:
    secrets.yaml: null
    .keys/prod: ""
    vault: "#!/bin/sh\ntest \"$1 $2\" = 'secrets get' && cat .keys/$3"
    all/pull.yaml.tpl: '{ apiVersion: v1alpha1, kind: RegistryAuthConfig, name: ghcr.io, username: us, password: "{{ .Data.password }}" }'
nodes_from_a_program_and_patches_behind_symlinks:
  cluster: { nodesProvider: ./inventory, talosVersion: v1.13.9, secureboot: true, schematicId: "@image.yaml.tpl", data: { console: ttyS0 } }
  nodes: { worker-1: { secureboot: false, talosVersion: v1.13.7 } }
  executables: [inventory]
  symlinks: { all/motto.yaml: library/motto.yaml, all/c: library/last.yaml, all/b: library/names }
  files:
    inventory: |
      #!/bin/sh
      test "$*" = "nodes prod" && echo "[{ host: worker-10, ip: 10.1.0.30, role: worker }]"
    image.yaml.tpl: 'customization: { extraKernelArgs: ["console={{ .Data.console }}"] }'
    library/motto.yaml: "machine: { env: { MOTTO: hush-motto } }"
    library/names/z.yaml: "machine: { certSANs: [third.example.net] }"
    library/last.yaml: "machine: { certSANs: [fifth.example.net] }"
    all/a.yaml: |
      ---
      ---
      machine: { certSANs: [first.example.net] }
      ---
      machine: { certSANs: [second.example.net] }
    all/b.yaml.disabled: "machine: { certSANs: [fourth.example.net] }"
    all/notes.txt: "machine: { certSANs: [never.example.net] }"
    node/worker-10/swap.yaml: "# It has little memory.\nmachine: { sysctls: { vm.swappiness: '60' } }"
    node/of-another-cluster/key.yaml: "sops: { mac: 'ENC[AES256_GCM,data:x]' }"
  encrypted: { library/motto.yaml: . }
  addresses: { worker-10: 10.1.0.30 }
  plaintext: ["# It has little memory."]
an_extension_service_on_a_node_with_its_own_schematic:
  nodes: { worker-1: { schematicId: "@images/vpn.yaml" } }
  files:
    images/vpn.yaml: "customization: { systemExtensions: { officialExtensions: [siderolabs/tailscale] } }"
    node/worker-1/vpn.yaml: "{ apiVersion: v1alpha1, kind: ExtensionServiceConfig, name: tailscale, environment: [TS_AUTHKEY=hush-vpn] }"
  has: { images: { default: {}, tailscale: { extensions: [siderolabs/tailscale] } } }
secure_boot_from_another_factory:
  cluster: { factory: images.example.net, secureboot: true, schematicId: "@image.yaml" }
  files: { image.yaml: "customization: { extraKernelArgs: [net.ifnames=0] }" }
  has: { imageFactory: "https://images.example.net", images: { default: { extraKernelArgs: [net.ifnames=0], secureBoot: true } } }
a_node_of_another_platform_with_a_schematic_by_id:
  nodes: { worker-1: { platform: nocloud, schematicId: ce4c980550dd2ab1b17bbf2b08801c7eb59418eafe8f279833297925d67c7515 } }
hosts_that_only_dns_knows:
  nodes: { cp-1: { host: cp-1.example.net, ip: null }, worker-1: { host: worker-1.example.net, ip: null } }
  options: [--control-plane=cp-1=10.1.0.11, --worker=worker-1=10.1.0.21]
no_host_names_and_one_host_that_ends_like_another:
  nodes: { big-worker-1: { host: big-worker-1, ip: 10.1.0.22, role: worker } }
  files: { all/name.yaml.tpl: null }
  addresses: { big-worker-1: 10.1.0.22 }
an_older_talos_with_pods_on_its_control_plane:
  cluster: { talosVersion: 1.11.6 }
  files:
    all/name.yaml.tpl: 'machine: { network: { hostname: "{{ .Node.Host }}" } }'
    control-plane/pods.yaml: "cluster: { allowSchedulingOnControlPlanes: true }"
  has: { allowSchedulingOnControlPlanes: true, versions: { talos: v1.11.6, kubernetes: v1.33.1, contract: v1.11 } }
templates_for_every_node:
  cluster: { clusterEndpoint: "https://10.1.0.10:6443" }
  nodes: &five
    cp-1: { data: { mac: "02:00:00:00:11:0a", id: 11 } }
    cp-2: { host: cp-2, ip: 10.1.0.12, role: control-plane, data: { mac: "02:00:00:00:12:0a", id: 12 } }
    worker-1: { data: { mac: "02:00:00:00:21:0a", id: 21 } }
    worker-2: { host: worker-2, ip: 10.1.0.22, role: worker, data: { mac: "02:00:00:00:22:0a", id: 22 } }
    worker-3: { host: worker-3, ip: 10.1.0.23, role: worker, data: { mac: "02:00:00:00:23:0a", id: 23 } }
  addresses: &addresses { cp-2: 10.1.0.12, worker-2: 10.1.0.22, worker-3: 10.1.0.23 }
  files:
    all/names.yaml.tpl: 'machine: { certSANs: ["{{ .Node.Host }}.example.net", talos.example.net] }'
    all/kubelet.yaml: "machine: { kubelet: { nodeIP: { validSubnets: [10.1.0.0/24] }, extraConfig: { maxPods: 150 } } }"
    all/links.yaml.tpl: &links |
      apiVersion: v1alpha1
      kind: LinkAliasConfig
      name: uplink
      selector:
        match: mac(link.permanent_addr) == "{{ .Node.Data.mac }}"
      ---
      # A second port can join later.
      apiVersion: v1alpha1
      kind: BondConfig
      name: bond0
      links: [uplink]
      bondMode: active-backup
      addresses: [{ address: "{{ .Node.IP }}/24" }]
      routes: [{ gateway: 10.1.0.1 }]
      ---
      apiVersion: v1alpha1
      kind: VLANConfig
      name: bond0.30
      parent: bond0
      vlanID: 30
      addresses: [{ address: "10.30.0.{{ .Node.Data.id }}/24" }]
    control-plane/vip.yaml: &vip "{ apiVersion: v1alpha1, kind: Layer2VIPConfig, name: 10.1.0.10, link: bond0 }"
    worker/modules.yaml: "machine: { kernel: { modules: [{ name: nbd }, { name: rbd }] } }"
    node/worker-3/input.yaml: "machine: { kernel: { modules: [{ name: uinput }] } }"
  plaintext: ["# A second port can join later."]
only_documents_of_talos_114:
  waived: [release-defect]
  cluster: { clusterEndpoint: "https://10.1.0.10:6443", talosVersion: 1.14.1 }
  nodes: *five
  addresses: *addresses
  files:
    all/disk.yaml: |
      apiVersion: v1alpha1
      kind: UnattendedInstallConfig
      provisioning:
        diskSelector:
          match: disk.serial == "S1"
        # The disks are new.
        wipe: false
    all/links.yaml.tpl: *links
    all/dns.yaml: |
      apiVersion: v1alpha1
      kind: ResolverConfig
      # The router knows our names.
      nameservers: [{ address: 10.1.0.1 }]
      searchDomains: { disableDefault: true }
      ---
      { apiVersion: v1alpha1, kind: TimeSyncConfig, ntp: { servers: [time.example.net] } }
    all/cluster.yaml: |
      apiVersion: v1alpha1
      kind: KubeNetworkConfig
      podSubnets: [10.42.0.0/16] # the old cluster had the default
      serviceSubnets: [10.43.0.0/16]
    all/kubelet.yaml.tpl: |
      apiVersion: v1alpha1
      kind: KubeletConfig
      config:
        maxPods: 150 # large nodes
      ---
      apiVersion: v1alpha1
      kind: KubeNodeConfig
      nodeIP: { validSubnets: [10.1.0.0/24] }
      labels: { example.net/host: "{{ .Node.Host }}" }
    all/tuning.yaml: |
      { apiVersion: v1alpha1, kind: SysctlConfig, params: { vm.swappiness: "10" } }
      ---
      { apiVersion: v1alpha1, kind: KernelModuleConfig, name: nbd }
      ---
      { apiVersion: v1alpha1, kind: EtcFileConfig, name: nfsmount.conf, mode: 0o644, contents: "[ NFSMount_Global_Options ]\n" }
    control-plane/vip.yaml: *vip
    control-plane/cilium.yaml: |
      # Cilium is the CNI.
      apiVersion: v1alpha1
      kind: KubeFlannelCNIConfig
      $patch: delete
      ---
      apiVersion: v1alpha1
      kind: KubeProxyConfig
      enabled: false # Cilium routes the services
      ---
      { apiVersion: v1alpha1, kind: KubeCoreDNSConfig, enabled: false }
    control-plane/api.yaml: |
      apiVersion: v1alpha1
      kind: KubeAPIServerConfig
      certExtraSANs: [127.0.0.1, 10.1.0.10]
      extraArgs: { enable-aggregator-routing: "true" }
      ---
      # Every namespace is ours.
      apiVersion: v1alpha1
      kind: KubeAdmissionControlConfig
      name: PodSecurity
      $patch: delete
      ---
      apiVersion: v1alpha1
      kind: KubeNodeConfig
      # The control planes run pods too.
      taints:
        node-role.kubernetes.io/control-plane: { $patch: delete }
    node/worker-3/tuning.yaml: '{ apiVersion: v1alpha1, kind: SysctlConfig, params: { vm.swappiness: "60" } }'
  has: { allowSchedulingOnControlPlanes: true, versions: { talos: v1.14.1, kubernetes: v1.33.1, contract: v1.14 } }
  plaintext:
    - "# The router knows our names."
    - "# the old cluster had the default"
    - "# large nodes"
    - "# Cilium is the CNI."
    - "# Cilium routes the services"
    - "# Every namespace is ours."
    - "# The control planes run pods too."
