# Each entry changes one thing in a valid stack and gives the single finding that results. `rule` is the check id.
# `stack` names a variant in stacks.py, `files` are added to the built-in patches, and `warns` marks a warning.
# `versions` names an older form or release in test_mutations.py. In a `line`, $TALOS, $KUBERNETES and $CONTRACT stand
# for the default versions.
- rule: yaml
  line: >-
    patches/all/70-x.yaml:1 (cp1, w1): is not valid YAML: did not find expected node content; fix the syntax
    [yaml]
  files:
    all/70-x.yaml: |
      machine: [
- rule: key-twice
  line: >-
    patches/worker/70-x.yaml:4 (w1): duplicate key machine.sysctls.vm.max_map_count, first set on line 3; remove
    one of them [key-twice]
  files:
    worker/70-x.yaml: |
      machine:
        sysctls:
          vm.max_map_count: "1"
          vm.max_map_count: "2"
- rule: mapping
  line: >-
    patches/worker/70-x.yaml:1 (w1): is not a mapping; write it as a strategic merge patch, which deletes with
    $patch: delete; see docs/how-to/patches.md#merge-rules [mapping]
  files:
    worker/70-x.yaml: |
      just text
- rule: json-patch
  line: >-
    patches/worker/70-x.yaml:1 (w1): is a JSON patch, which Talos cannot apply to the multi-document configs of
    contract v1.12 and later (using $CONTRACT); write it as a strategic merge patch: {machine: {certSANs:
    [a.example.net]}} [json-patch]
  files:
    worker/70-x.yaml: |
      [{"op": "add", "path": "/machine/certSANs/-", "value": "a.example.net"}]
- rule: kind-and-version
  line: >-
    patches/worker/70-x.yaml:1 (w1): TimeSyncConfig has no apiVersion; add apiVersion: v1alpha1 [kind-and-version]
  files:
    worker/70-x.yaml: |
      kind: TimeSyncConfig
      enabled: true
- rule: unknown-kind
  line: >-
    patches/worker/70-x.yaml:2 (w1): unknown document kind TimeSyncConf; did you mean "TimeSyncConfig"?
    [unknown-kind]
  files:
    worker/70-x.yaml: |
      apiVersion: v1alpha1
      kind: TimeSyncConf
      enabled: true
- rule: unknown-kind
  versions: talos-1.13
  line: >-
    patches/worker/70-x.yaml:2 (w1): SysctlConfig requires Talos 1.14, but the node runs v1.13.9; use
    machine.sysctls, or upgrade to Talos v1.14.0 or later [unknown-kind]
  files:
    worker/70-x.yaml: |
      apiVersion: v1alpha1
      kind: SysctlConfig
      params: {a: b}
- rule: unknown-kind
  versions: talos-1.11
  line: >-
    patches/worker/70-x.yaml:2 (w1): TimeSyncConfig requires Talos 1.12, but the node runs v1.11.6; use
    machine.time.disabled, or upgrade to Talos v1.12.0 or later [unknown-kind]
  files:
    worker/70-x.yaml: |
      apiVersion: v1alpha1
      kind: TimeSyncConfig
      enabled: true
- rule: unknown-key
  line: >-
    patches/worker/70-x.yaml:3 (w1): machine.kubelet.extraMount is an unknown key; did you mean
    "extraMounts"? [unknown-key]
  files:
    worker/70-x.yaml: |
      machine:
        kubelet:
          extraMount: []
- rule: unknown-key
  versions: talos-1.11
  line: >-
    patches/worker/70-x.yaml:3 (w1): machine.install.grubUseUKICmdline requires Talos 1.12 or later; remove it
    [unknown-key]
  files:
    worker/70-x.yaml: |
      machine:
        install:
          grubUseUKICmdline: true
- rule: wrong-type
  versions: fields
  line: >-
    patches/worker/70-x.yaml:3 (w1): machine.install.wipe must be true or false, not maybe; fix the value
    [wrong-type]
  files:
    worker/70-x.yaml: |
      machine:
        install:
          wipe: maybe
- rule: read-differently
  line: >-
    patches/worker/70-x.yaml:3 (w1): config.since: Talos reads 2024-01-01 as 2024-01-01T00:00:00Z; use
    2024-01-01T00:00:00Z, or "2024-01-01" for a string [read-differently]
  files:
    worker/70-x.yaml: |
      apiVersion: v1alpha1
      kind: KubeletConfig
      config: {since: 2024-01-01}
- rule: read-differently
  versions: fields
  line: >-
    patches/worker/70-x.yaml:5 (w1): machine.network.interfaces[0].vlans[0].vlanId: Talos reads 010 as 8; remove
    the leading zero: 10, or write "010" for a string [read-differently]
  files:
    worker/70-x.yaml: |
      machine:
        network:
          interfaces:
            - interface: eth1
              vlans: [{vlanId: 010}]
- rule: read-differently
  line: >-
    patches/worker/70-x.yaml:3 (w1): config.kubeAPIQPS: Talos reads 1.10 as 1.1; use 1.1, or "1.10" for a string
    [read-differently]
  files:
    worker/70-x.yaml: |
      apiVersion: v1alpha1
      kind: KubeletConfig
      config: {kubeAPIQPS: 1.10}
- rule: null-deletes-nothing
  line: >-
    patches/worker/70-x.yaml:2 (w1): machine.nodeLabels: null has no effect and does not delete the key; use
    {$patch: delete} to delete the key, or remove the line [null-deletes-nothing]
  files:
    worker/70-x.yaml: |
      machine:
        nodeLabels: null
- rule: list-doubles
  line: >-
    patches/worker/70-x.yaml:4 (w1): 192.168.1.1 appears twice in nameservers, first in
    patches/all/25-dns.yaml.j2:10; set it in one place only: Talos appends lists [list-doubles]
  files:
    worker/70-x.yaml: |
      apiVersion: v1alpha1
      kind: ResolverConfig
      nameservers:
        - address: 192.168.1.1
- rule: list-doubles
  line: >-
    patches/node/cp1/70-x.yaml:4 (cp1): /var/lib/a appears twice in files, first in
    patches/controlplane/70-x.yaml:3; set it in one place only: Talos appends lists [list-doubles]
  files:
    controlplane/70-x.yaml: |
      machine:
        files:
          - {path: /var/lib/a, op: create, content: a}
    node/cp1/70-x.yaml: |
      machine:
        files:
          - {path: /var/lib/b, op: create, content: b}
          - {path: /var/lib/a, op: create, content: a}
- rule: list-doubles
  versions: fields
  line: >-
    patches/node/w1/70-x.yaml:4 (w1): /var/mnt/a appears twice in extraMounts, first in
    patches/worker/70-x.yaml:4; set it in one place only: Talos appends lists [list-doubles]
  files:
    worker/70-x.yaml: |
      machine:
        kubelet:
          extraMounts:
            - {destination: /var/mnt/a, type: bind, source: /var/mnt/a}
    node/w1/70-x.yaml: |
      machine:
        kubelet:
          extraMounts:
            - {destination: /var/mnt/a, type: bind, source: /var/mnt/b}
- rule: list-doubles
  line: >-
    patches/controlplane/70-x.yaml:4 (cp1): a appears twice in inlineManifests, first in
    patches/controlplane/70-x.yaml:3; set it in one place only: Talos appends lists [list-doubles]
  files:
    controlplane/70-x.yaml: |
      cluster:
        inlineManifests:
          - {name: a, contents: "{apiVersion: v1, kind: ConfigMap, metadata: {name: x}}"}
          - {name: a, contents: "{apiVersion: v1, kind: ConfigMap, metadata: {name: y}}"}
- rule: manifest
  line: >-
    patches/controlplane/70-x.yaml:6 (cp1): manifest a is not valid YAML: did not find expected node content; fix
    the syntax [manifest]
  files:
    controlplane/70-x.yaml: |
      cluster:
        inlineManifests:
          - name: a
            contents: |
              # a comment
              kind: [
- rule: manifest
  line: >-
    patches/controlplane/70-x.yaml:7 (cp1): manifest a contains an invalid Kubernetes object: missing apiVersion
    and metadata.name; write it as you would for `kubectl apply` [manifest]
  files:
    controlplane/70-x.yaml: |
      cluster:
        inlineManifests:
          - name: a
            contents: |
              {apiVersion: v1, kind: ConfigMap, metadata: {name: x}}
              ---
              kind: Deployment
- rule: manifest
  line: >-
    patches/controlplane/70-x.yaml:4 (cp1): manifest a contains an invalid Kubernetes object: missing apiVersion
    and kind and metadata.name; write it as you would for `kubectl apply` [manifest]
  files:
    controlplane/70-x.yaml: |
      apiVersion: v1alpha1
      kind: KubeInlineManifestConfig
      name: a
      manifest: just text
- rule: document-twice
  line: >-
    patches/worker/71-y.yaml:1 (w1): UserVolumeConfig data is already defined in this layer, at
    patches/worker/70-x.yaml:1; merge the two documents [document-twice]
  files:
    worker/70-x.yaml: |
      apiVersion: v1alpha1
      kind: UserVolumeConfig
      name: data
      provisioning: {minSize: 1GB, diskSelector: {match: system_disk}}
    worker/71-y.yaml: |
      apiVersion: v1alpha1
      kind: UserVolumeConfig
      name: data
      provisioning: {minSize: 1GB, diskSelector: {match: system_disk}}
- rule: document-rivals
  line: >-
    patches/node/w1/70-y.yaml:1 (w1): ExistingVolumeConfig data conflicts with UserVolumeConfig data at
    patches/worker/70-x.yaml:1; remove or rename one of them [document-rivals]
  files:
    worker/70-x.yaml: |
      apiVersion: v1alpha1
      kind: UserVolumeConfig
      name: data
      provisioning: {minSize: 1GB, diskSelector: {match: system_disk}}
    node/w1/70-y.yaml: |
      apiVersion: v1alpha1
      kind: ExistingVolumeConfig
      name: data
      discovery: {volumeSelector: {match: system_disk}}
- rule: document-rivals
  line: >-
    patches/worker/70-x.yaml:7 (w1): UserVolumeConfig data conflicts with ExternalVolumeConfig data at
    patches/worker/70-x.yaml:1; remove or rename one of them [document-rivals]
  files:
    worker/70-x.yaml: |
      apiVersion: v1alpha1
      kind: ExternalVolumeConfig
      name: data
      filesystemType: virtiofs
      mount: {virtiofs: {tag: data}}
      ---
      apiVersion: v1alpha1
      kind: UserVolumeConfig
      name: data
      provisioning: {minSize: 1GB, diskSelector: {match: disk.serial == "x"}}
- rule: document-and-field
  versions: fields
  line: >-
    patches/worker/70-x.yaml:1 (w1): ResolverConfig conflicts with machine.network.nameservers at
    patches/all/25-dns.yaml.j2:4; set it in only one of them [document-and-field]
  files:
    worker/70-x.yaml: |
      apiVersion: v1alpha1
      kind: ResolverConfig
      nameservers: [{address: 10.0.0.1}]
- rule: form-of-contract
  line: >-
    patches/worker/70-x.yaml:1 (w1): machine.kubelet.extraArgs is replaced by a document in contract $CONTRACT; use
    extraArgs in a KubeletConfig [form-of-contract]
  files:
    worker/70-x.yaml: |
      machine: {kubelet: {extraArgs: {v: "2"}}}
- rule: form-of-contract
  line: >-
    patches/worker/70-x.yaml:1 (w1): machine.network.interfaces is replaced by a document in contract $CONTRACT; use
    a LinkConfig and a DHCPv4Config [form-of-contract]
  files:
    worker/70-x.yaml: |
      machine: {network: {interfaces: [{interface: eth1, dhcp: true}]}}
- rule: form-of-contract
  versions: fields
  line: >-
    patches/worker/70-x.yaml:3 (w1): KubeletConfig cannot be used with contract v1.13; use
    machine.kubelet.extraArgs [form-of-contract]
  files:
    worker/70-x.yaml: |
      apiVersion: v1alpha1
      kind: KubeletConfig
      extraArgs: {v: "2"}
- rule: topology-owned
  line: >-
    patches/worker/70-x.yaml:3 (w1): KubeClusterConfig:clusterName is other, but the stack file specifies homelab;
    remove it from the patch, or set name in the stack file [topology-owned]
  files:
    worker/70-x.yaml: |
      apiVersion: v1alpha1
      kind: KubeClusterConfig
      clusterName: other
- rule: machine-secrets
  line: >-
    patches/worker/70-x.yaml:3 (w1): DiscoveryIdentityConfig:clusterSecret is a machine secret, which the stack
    manages; remove it; to use your own, import a secrets.yaml that has cluster.secret (secrets.importFrom)
    [machine-secrets]
  files:
    worker/70-x.yaml: |
      apiVersion: v1alpha1
      kind: DiscoveryIdentityConfig
      clusterSecret: hunter2
- rule: worker-label
  line: >-
    patches/worker/70-x.yaml:3 (w1): a worker may not set the label node-role.kubernetes.io/db on itself, so none
    of its labels would apply; use another prefix, or move a node-role.kubernetes.io label
    to roles.NAME.labels in the stack file
    [worker-label]
  files:
    worker/70-x.yaml: |
      apiVersion: v1alpha1
      kind: KubeNodeConfig
      labels: {node-role.kubernetes.io/db: ""}
- rule: volume-name
  line: >-
    patches/worker/70-x.yaml:3 (w1): invalid UserVolumeConfig name db_data; use 1 to 34 letters, digits and
    hyphens [volume-name]
  files:
    worker/70-x.yaml: |
      apiVersion: v1alpha1
      kind: UserVolumeConfig
      name: db_data
      provisioning: {minSize: 1GB, diskSelector: {match: system_disk}}
- rule: interface-twice
  versions: fields
  line: >-
    patches/worker/70-x.yaml:5 (w1): interface eth1 appears twice in one list, first at
    patches/worker/70-x.yaml:4; merge the two entries [interface-twice]
  files:
    worker/70-x.yaml: |
      machine:
        network:
          interfaces:
            - {interface: eth1, mtu: 1500}
            - {interface: eth1, mtu: 9000}
- rule: interface-twice
  stack: bare-metal
  versions: fields
  line: >-
    patches/node/w1/70-x.yaml:4 (w1): two entries with the same deviceSelector both set mtu (first at
    patches/worker/70-x.yaml:4), and Talos does not merge them; configure the interface in one place
    [interface-twice]
  files:
    worker/70-x.yaml: |
      machine:
        network:
          interfaces:
            - {deviceSelector: {busPath: '0000:18:00.0'}, mtu: 1500}
    node/w1/70-x.yaml: |
      machine:
        network:
          interfaces:
            - {deviceSelector: {busPath: '0000:18:00.0'}, mtu: 9000}
- rule: interface-named-and-selected
  stack: one-interface
  versions: fields
  line: >-
    patches/node/cp1/70-x.yaml:4 (cp1): selects the interface that patches/all/20-network.yaml.j2:6 names eth0:
    Talos would treat the entries as two interfaces and apply both; use interface: eth0 instead of deviceSelector
    [interface-named-and-selected]
  files:
    node/cp1/70-x.yaml: |
      machine:
        network:
          interfaces:
            - deviceSelector: {hardwareAddr: 'bc:24:11:aa:00:01'}
              mtu: 9000
- rule: interface-in-two-forms
  versions: fields
  line: >-
    patches/node/w1/70-x.yaml:1 (w1): LinkConfig eth0 configures an interface that
    patches/all/20-network.yaml.j2:6 also configures; configure the interface in one place
    [interface-in-two-forms]
  files:
    node/w1/70-x.yaml: |
      apiVersion: v1alpha1
      kind: LinkConfig
      name: eth0
      mtu: 9000
- rule: address
  versions: fields
  line: >-
    patches/node/w1/70-x.yaml:4 (w1): sets the address 192.168.1.77/24, but the stack file specifies
    192.168.1.122; remove it from the patch, or change the address of w1 in the stack file [address]
  files:
    node/w1/70-x.yaml: |
      machine:
        network:
          interfaces:
            - {interface: eth0, addresses: [192.168.1.77/24]}
- rule: dhcp-beside-address
  versions: fields
  line: >-
    patches/node/w1/70-x.yaml:4 (w1): enables DHCP on eth0, which gets 192.168.1.122 from the stack file; remove
    it [dhcp-beside-address]
  files:
    node/w1/70-x.yaml: |
      machine:
        network:
          interfaces:
            - {interface: eth0, dhcp: true}
- rule: vip
  versions: fields
  line: >-
    patches/node/w1/70-x.yaml:4 (w1): assigns the VIP 192.168.1.120 to a worker; move it to a patch in
    controlplane/ [vip]
  files:
    node/w1/70-x.yaml: |
      machine:
        network:
          interfaces:
            - {interface: eth0, vip: {ip: 192.168.1.120}}
- rule: host-name
  line: >-
    patches/node/w1/70-x.yaml:3 (w1): machine.network.hostname is not allowed from contract v1.12 on (using
    $CONTRACT); remove it: the built-in patch 10-hostname sets HostnameConfig [host-name]
  files:
    node/w1/70-x.yaml: |
      machine:
        network:
          hostname: w1
- rule: host-name-auto
  line: >-
    patches/node/w1/70-x.yaml:3 (w1): HostnameConfig sets both a hostname and auto: stable; set auto: "off"
    [host-name-auto]
  files:
    node/w1/70-x.yaml: |
      apiVersion: v1alpha1
      kind: HostnameConfig
      auto: stable
- rule: installer
  versions: fields
  line: >-
    patches/node/w1/70-x.yaml:3 (w1): sets the installer image ghcr.io/siderolabs/installer:v1.13.9, but the stack
    file specifies
    factory.talos.dev/nocloud-installer/ce4c980550dd2ab1b17bbf2b08801c7eb59418eafe8f279833297925d67c7515:$TALOS; set
    versions.talos or images.default in the stack file instead [installer]
  files:
    node/w1/70-x.yaml: |
      machine:
        install:
          image: ghcr.io/siderolabs/installer:v1.13.9
- rule: machine-secrets
  line: >-
    patches/all/70-x.yaml:2 (cp1, w1): machine.token is a machine secret, which the stack manages; remove it; to
    use your own, import a secrets.yaml that has trustdinfo.token (secrets.importFrom) [machine-secrets]
  files:
    all/70-x.yaml: |
      machine:
        token: abcdef.0123456789abcdef
- rule: machine-secrets
  line: >-
    patches/worker/70-x.yaml:2 (w1): machine.ca is a machine secret, which the stack manages; remove it; to use
    your own, import a secrets.yaml that has certs.os (secrets.importFrom) [machine-secrets]
  files:
    worker/70-x.yaml: |
      machine:
        ca: {crt: aHVudGVyMg==}
- rule: machine-secrets
  versions: fields
  line: >-
    patches/controlplane/70-x.yaml:2 (cp1): cluster.secretboxEncryptionSecret is a machine secret, which the stack
    manages; remove it; to use your own, import a secrets.yaml that has secrets.secretboxencryptionsecret
    (secrets.importFrom) [machine-secrets]
  files:
    controlplane/70-x.yaml: |
      cluster:
        secretboxEncryptionSecret: aHVudGVyMg==
- rule: machine-secrets
  versions: fields
  line: >-
    patches/controlplane/70-x.yaml:3 (cp1): cluster.etcd.ca is a machine secret, which the stack manages; remove
    it; to use your own, import a secrets.yaml that has certs.etcd (secrets.importFrom) [machine-secrets]
  files:
    controlplane/70-x.yaml: |
      cluster:
        etcd:
          ca: {crt: aHVudGVyMg==, key: aHVudGVyMg==}
- rule: kernel-arguments
  versions: fields
  line: >-
    patches/node/w1/70-x.yaml:3 (w1): machine.install.extraKernelArgs is not allowed from contract v1.12 on (using
    v1.13); move the arguments to images.default.extraKernelArgs in the stack file [kernel-arguments]
  files:
    node/w1/70-x.yaml: |
      machine:
        install:
          extraKernelArgs: [net.ifnames=0]
- rule: worker-label
  line: >-
    patches/worker/70-x.yaml:4 (w1): a worker may not set the label node-role.kubernetes.io/worker on itself, so
    none of its labels would apply; use another prefix, or move a node-role.kubernetes.io label
    to roles.NAME.labels in the stack file
    [worker-label]
  files:
    worker/70-x.yaml: |
      apiVersion: v1alpha1
      kind: KubeNodeConfig
      labels:
        node-role.kubernetes.io/worker: ""
- rule: worker-taint
  versions: talos-1.13
  line: >-
    patches/worker/70-x.yaml:3 (w1): a worker may not set the taint gpu on itself; use
    machine.kubelet.extraConfig.registerWithTaints, which applies when the node registers [worker-taint]
  files:
    worker/70-x.yaml: |
      machine:
        nodeTaints:
          gpu: "true:NoSchedule"
- rule: worker-etcd
  versions: fields
  line: >-
    patches/worker/70-x.yaml:2 (w1): cluster.etcd is not allowed on a worker; move it to a patch in controlplane/
    [worker-etcd]
  files:
    worker/70-x.yaml: |
      cluster:
        etcd:
          advertisedSubnets: [192.168.1.0/24]
- rule: worker-etcd
  line: >-
    patches/all/70-x.yaml:1 (w1): EtcdMemberConfig is not allowed on a worker; move it to a patch in controlplane/
    [worker-etcd]
  files:
    all/70-x.yaml: |
      apiVersion: v1alpha1
      kind: EtcdMemberConfig
      extraArgs: {election-timeout: "2000"}
- rule: control-plane-only
  versions: fields
  line: >-
    patches/worker/70-x.yaml:2 (w1): cluster.apiServer is a control plane setting, and workers ignore it; move it
    to a patch in controlplane/ [control-plane-only]
  files:
    worker/70-x.yaml: |
      cluster:
        apiServer:
          certSANs: [a.example.net]
- rule: cannot-be-merged
  versions: fields
  line: >-
    patches/worker/70-x.yaml:5 (w1): $patch: delete cannot delete anything inside a list item
    (machine.network.interfaces.[0].vlans.[0]); fix the patch [cannot-be-merged]
  files:
    worker/70-x.yaml: |
      machine:
        network:
          interfaces:
            - interface: eth1
              vlans: [{vlanId: 5, $patch: delete}]
- rule: unknown-key
  line: >-
    patches/worker/70-x.yaml:3 (w1): machine.files[0].pth is an unknown key; did you mean "path"?
    [unknown-key]
  files:
    worker/70-x.yaml: |
      machine:
        files:
          - {pth: /var/a, $patch: delete}
- rule: interface-name
  versions: fields
  line: >-
    patches/worker/70-x.yaml:5 (w1): w1 has no interface eth7, only eth0, eth1; use one of those, or add an
    interface to the node [interface-name]
  files:
    worker/70-x.yaml: |
      machine:
        network:
          interfaces:
            - interface: bond0
              bond: {interfaces: [eth7, eth1], mode: active-backup}
- rule: talos-refuses
  line: >-
    patches/worker/70-x.yaml:5 (w1): UserVolumeConfig/data: provisioning.minSize or maxSize is missing; set at least
    one of them; fix the patch, or the stack file key that the patch reads [talos-refuses]
  files:
    worker/70-x.yaml: |
      apiVersion: v1alpha1
      kind: UserVolumeConfig
      name: data
      provisioning:
        diskSelector: {match: system_disk}
- rule: talos-refuses
  versions: fields
  line: >-
    patches/controlplane/70-x.yaml:3 (cp1): cluster.network.cni.urls must be empty if the CNI is none; fix the
    patch, or the stack file key that the patch reads [talos-refuses]
  files:
    controlplane/70-x.yaml: |
      cluster:
        network:
          cni: {name: none, urls: [https://example.net/a.yaml]}
- rule: topology-owned
  line: >-
    patches/worker/70-x.yaml:3 (w1): KubeletConfig:image is ghcr.io/siderolabs/kubelet:v1.20.0, but the stack file
    specifies $KUBERNETES; remove it from the patch, or set versions.kubernetes in the stack file [topology-owned]
  files:
    worker/70-x.yaml: |
      apiVersion: v1alpha1
      kind: KubeletConfig
      image: ghcr.io/siderolabs/kubelet:v1.20.0
- rule: topology-owned
  line: >-
    patches/all/70-x.yaml:3 (cp1, w1): KubeClusterConfig:clusterName is other, but the stack file specifies homelab;
    remove it from the patch, or set name in the stack file [topology-owned]
  files:
    all/70-x.yaml: |
      apiVersion: v1alpha1
      kind: KubeClusterConfig
      clusterName: other
- rule: topology-owned
  line: >-
    patches/all/70-x.yaml:3 (cp1, w1): KubeClusterConfig:endpoint is https://api.example.net:6443, but the stack
    file specifies https://192.168.1.120:6443; remove it from the patch, or set endpoint in the stack file
    [topology-owned]
  files:
    all/70-x.yaml: |
      apiVersion: v1alpha1
      kind: KubeClusterConfig
      endpoint: https://api.example.net:6443
- rule: topology-owned
  versions: fields
  line: >-
    patches/all/70-x.yaml:3 (cp1, w1): cluster.network.podSubnets is not set, but the stack file specifies
    10.244.0.0/16; remove it from the patch, or set network.podSubnets in the stack file [topology-owned]
  files:
    all/70-x.yaml: |
      cluster:
        network:
          podSubnets: {$patch: delete}
- rule: topology-owned
  line: >-
    patches/worker/70-x.yaml:3 (w1): KubeNetworkConfig:serviceSubnets is 10.97.0.0/16, but the stack file specifies
    10.96.0.0/12; remove it from the patch, or set network.serviceSubnets in the stack file [topology-owned]
  files:
    worker/70-x.yaml: |
      apiVersion: v1alpha1
      kind: KubeNetworkConfig
      serviceSubnets: [10.97.0.0/16]
- rule: topology-owned
  line: >-
    patches/all/70-x.yaml:3 (cp1, w1): KubeNetworkConfig:dnsDomain is example.net, but the stack file specifies
    cluster.local; remove it from the patch, or set network.dnsDomain in the stack file [topology-owned]
  files:
    all/70-x.yaml: |
      apiVersion: v1alpha1
      kind: KubeNetworkConfig
      dnsDomain: example.net
- rule: topology-owned
  line: >-
    patches/node/cp1/70-x.yaml:2 (cp1): machine.type is worker, but the stack file specifies controlplane; remove
    it from the patch, or set the node's role in the stack file [topology-owned]
  files:
    node/cp1/70-x.yaml: |
      machine:
        type: worker
- rule: topology-owned
  stack: bare-metal
  line: >-
    patches/node/cp1/70-x.yaml:5 (cp1): UnattendedInstallConfig:provisioning.diskSelector.match is disk.serial ==
    "S2" && disk.transport != "", but the stack file specifies disk.serial == "S1"; remove it from the patch, or set
    the node's installDisk in the stack file [topology-owned]
  files:
    node/cp1/70-x.yaml: |
      apiVersion: v1alpha1
      kind: UnattendedInstallConfig
      provisioning:
        diskSelector:
          match: disk.serial == "S2" && disk.transport != ""
- rule: topology-owned
  line: >-
    patches/controlplane/70-x.yaml:3 (cp1): KubeProxyConfig:enabled contradicts network.kubeProxy: false in the
    stack file; remove it from the patch, or set network.kubeProxy in the stack file [topology-owned]
  files:
    controlplane/70-x.yaml: |
      apiVersion: v1alpha1
      kind: KubeProxyConfig
      enabled: true
- rule: talos-refuses
  versions: fields
  line: >-
    patches/node/w1/70-x.yaml:6 (w1): machine.network eth1: both cidr and addresses are set; use only addresses; fix
    the patch, or the stack file key that the patch reads [talos-refuses]
  files:
    node/w1/70-x.yaml: |
      machine:
        network:
          interfaces:
            - interface: eth1
              addresses: [10.9.0.1/24]
              cidr: 10.9.0.2/24
- rule: api-certificate
  stack: behind-a-name
  line: >-
    patches/controlplane/70-x.yaml:3 (cp1): KubeAPIServerConfig:certExtraSANs is missing 192.168.1.120, which
    clients use to reach the API; add 192.168.1.120, or keep the list that the built-in patch 60-certificates sets
    [api-certificate]
  files:
    controlplane/70-x.yaml: |
      apiVersion: v1alpha1
      kind: KubeAPIServerConfig
      certExtraSANs: {$patch: delete}
- rule: kubelet-subnets
  line: >-
    patches/worker/70-x.yaml:4 (w1): KubeNodeConfig:nodeIP.validSubnets leaves the kubelet without an address:
    192.168.1.0/24, !192.168.1.120/32, !192.168.1.122/32 does not match 192.168.1.122; include the node's network
    192.168.1.0/24, and do not exclude 192.168.1.122 [kubelet-subnets]
  files:
    worker/70-x.yaml: |
      apiVersion: v1alpha1
      kind: KubeNodeConfig
      nodeIP:
        validSubnets: ["!192.168.1.122/32"]
- rule: etcd-subnets
  line: >-
    patches/controlplane/70-x.yaml:3 (cp1): EtcdMemberConfig:listenSubnets lets etcd pick the VIP 192.168.1.120, which
    moves between nodes; add "!192.168.1.120/32" [etcd-subnets]
  files:
    controlplane/70-x.yaml: |
      apiVersion: v1alpha1
      kind: EtcdMemberConfig
      listenSubnets: [192.168.1.0/24]
- rule: etcd-subnets
  line: >-
    patches/controlplane/70-x.yaml:3 (cp1): EtcdMemberConfig:advertisedSubnets leaves etcd without an address:
    192.168.1.121/32, !192.168.1.121/32 does not match 192.168.1.121; include the node's network
    192.168.1.0/24, and do not exclude 192.168.1.121 [etcd-subnets]
  files:
    controlplane/70-x.yaml: |
      apiVersion: v1alpha1
      kind: EtcdMemberConfig
      advertisedSubnets: ["!192.168.1.121/32"]
- rule: kubelet-label
  line: >-
    patches/worker/70-x.yaml:4 (w1): the kubelet will not start: a node may not set the label
    node-role.kubernetes.io/worker on itself; use another prefix, or move a node-role.kubernetes.io
    label to roles.NAME.labels in the stack file [kubelet-label]
  files:
    worker/70-x.yaml: |
      apiVersion: v1alpha1
      kind: KubeletConfig
      extraArgs:
        node-labels: a=b,node-role.kubernetes.io/worker=,topology.kubernetes.io/zone=z
- rule: kubelet-label
  line: >-
    patches/controlplane/70-x.yaml:4 (cp1): the kubelet will not start: a node may not set the label node.k8s.io/x
    on itself; use another prefix, or move a node-role.kubernetes.io label
    to roles.NAME.labels in the stack file [kubelet-label]
  files:
    controlplane/70-x.yaml: |
      apiVersion: v1alpha1
      kind: KubeletConfig
      extraArgs:
        node-labels: a=b,node.k8s.io/x=y
- rule: patch-word
  line: >-
    patches/worker/70-x.yaml:2 (w1): unknown directive $patch: remove; use $patch: delete to delete, or remove
    $patch to merge [patch-word]
  files:
    worker/70-x.yaml: |
      machine:
        sysctls: {$patch: remove}
- rule: patch-word
  line: >-
    patches/worker/70-x.yaml:2 (w1): unknown directive $patch: replace; use $patch: delete to delete, or remove
    $patch to merge [patch-word]
  files:
    worker/70-x.yaml: |
      machine:
        kubelet: {$patch: replace}
- rule: interface-twice
  stack: bare-metal
  versions: fields
  line: >-
    patches/node/w1/70-x.yaml:5 (w1): two entries with the same deviceSelector both set mtu (first at
    patches/node/w1/70-x.yaml:4), and Talos does not merge them; configure the interface in one place
    [interface-twice]
  files:
    node/w1/70-x.yaml: |
      machine:
        network:
          interfaces:
            - {deviceSelector: {hardwareAddr: 'bc:24:11:aa:00:01'}, mtu: 1500}
            - {deviceSelector: {hardwareAddr: 'BC:24:11:AA:00:01'}, mtu: 9000}
- rule: vlan-twice
  versions: fields
  line: >-
    patches/node/w1/70-x.yaml:7 (w1): VLAN 0x5 appears twice in one list, first at patches/node/w1/70-x.yaml:6;
    merge the two entries [vlan-twice]
  files:
    node/w1/70-x.yaml: |
      machine:
        network:
          interfaces:
            - interface: eth1
              vlans:
                - {vlanId: 5, mtu: 1500}
                - {vlanId: 0x5, mtu: 1400}
- rule: machine-secrets
  versions: talos-1.11
  line: >-
    patches/worker/70-x.yaml:1 (w1): machine.token is a machine secret, which the stack manages; remove it; to use
    your own, import a secrets.yaml that has trustdinfo.token (secrets.importFrom) [machine-secrets]
  files:
    worker/70-x.yaml: |
      - {op: replace, path: /machine/token, value: hunter2}
- rule: mapping
  line: >-
    patches/worker/70-x.yaml (w1): contains only null; remove the null; an empty patch is skipped [mapping]
  files:
    worker/70-x.yaml: |
      null
- rule: unknown-kind
  line: >-
    patches/worker/70-x.yaml:2 (w1): unknown document kind FooConfig; see the Talos configuration reference
    [unknown-kind]
  files:
    worker/70-x.yaml: |
      apiVersion: v1alpha1
      kind: FooConfig
- rule: template-in-plain-file
  line: >-
    patches/all/72-registry.yaml:5 (cp1, w1): contains template syntax, but only .j2 files are rendered; rename it
    to 72-registry.yaml.j2 [template-in-plain-file]
  files:
    all/72-registry.yaml: |
      # {{ node.name }} in a comment does nothing
      machine:
        registries:
          config:
            r.example.net: {auth: {username: talos, password: '{{- secret("pw") }}'}}
- rule: template-in-plain-file
  line: >-
    patches/worker/70-x.yaml:3 (w1): contains template syntax, but only .j2 files are rendered; rename it to
    70-x.yaml.j2 [template-in-plain-file]
  files:
    worker/70-x.yaml: |
      machine:
        env:
          A: "{%- if node.zone %}a{% endif %}"
- rule: unknown-key
  line: >-
    patches/worker/70-x.yaml:1 (w1): sysctls is an unknown key; move it under machine: [unknown-key]
  files:
    worker/70-x.yaml: |
      sysctls: {vm.max_map_count: "1"}
- rule: unknown-key
  line: >-
    patches/worker/70-x.yaml:1 (w1): network is an unknown key; move it under machine: or cluster:
    [unknown-key]
  files:
    worker/70-x.yaml: |
      network: {}
- rule: yaml
  line: >-
    patches/worker/70-x.yaml:2 (w1): is not valid YAML: the line is indented with a tab, but YAML allows only
    spaces; fix the syntax [yaml]
  files:
    worker/70-x.yaml: "machine:\n\tsysctls: {}\n"
- rule: yaml
  line: >-
    patches/worker/70-x.yaml:3 (w1): is not valid YAML: the indentation does not match the lines above; fix the
    syntax [yaml]
  files:
    worker/70-x.yaml: "machine:\n  sysctls: {}\n   kubelet: {}\n"
- rule: yaml
  line: >-
    patches/worker/70-x.yaml:4 (w1): is not valid YAML: the indentation does not match the lines above; fix the
    syntax [yaml]
  files:
    worker/70-x.yaml: "machine:\n    sysctls:\n\n  kubelet: {}\n"
- rule: yaml
  line: >-
    patches/worker/70-x.yaml:2 (w1): is not valid YAML: did not find expected key; fix the syntax [yaml]
  files:
    worker/70-x.yaml: "machine:\n  type: 'a' b\n"
- rule: free-list-doubles
  line: >-
    patches/controlplane/70-x.yaml:8 (cp1): kube-system appears twice in
    KubeAdmissionControlConfig/PodSecurity:configuration.exemptions.namespaces, first in the generated base config;
    set it in one place only: Talos appends lists [free-list-doubles]
  files:
    controlplane/70-x.yaml: |
      apiVersion: v1alpha1
      kind: KubeAdmissionControlConfig
      name: PodSecurity
      configuration:
        exemptions:
          namespaces:
            - web
            - kube-system
- rule: free-list-repeats
  warns: true
  line: >-
    patches/controlplane/71-x.yaml:3 (cp1): 10.96.0.10 has no effect in KubeletConfig:config.clusterDNS, because
    patches/all/70-x.yaml:4 already sets it; set it in one place only: Talos appends lists [free-list-repeats]
  files:
    all/70-x.yaml: |
      apiVersion: v1alpha1
      kind: KubeletConfig
      config:
        clusterDNS: [10.96.0.10]
    controlplane/71-x.yaml: |
      apiVersion: v1alpha1
      kind: KubeletConfig
      config: {clusterDNS: [10.96.0.10]}
- rule: empty-unsets-nothing
  line: >-
    patches/controlplane/71-x.yaml:3 (cp1): machine.sysctls["vm.swappiness"]: "" does not unset the value from
    patches/all/70-x.yaml:3; delete it with {$patch: delete} [empty-unsets-nothing]
  files:
    all/70-x.yaml: |
      machine:
        sysctls:
          vm.swappiness: "10"
    controlplane/71-x.yaml: |
      machine:
        sysctls:
          vm.swappiness: ""
- rule: node-mask
  line: >-
    patches/controlplane/70-x.yaml:4 (cp1): node-cidr-mask-size 130 is not a valid IPv4 prefix length; use a value
    from 17 to 32 [node-mask]
  files:
    controlplane/70-x.yaml: |
      apiVersion: v1alpha1
      kind: KubeControllerManagerConfig
      extraArgs:
        node-cidr-mask-size: "130"
- rule: unused-credential
  stack: mirrored
  warns: true
  line: >-
    patches/worker/70-x.yaml.j2:5 (w1): the credential for docker.io does not apply to its mirrors
    (mirror.example.net, patches/all/28-registries.yaml.j2:21); use the mirror's host name, mirror.example.net
    [unused-credential]
  files:
    worker/70-x.yaml.j2: |
      machine:
        registries:
          config:
            docker.io:
              auth: { username: talos, password: "{{ secret('registry') }}" }
- rule: mirror-path
  line: >-
    patches/worker/70-x.yaml:6 (w1): mirror b.example.net of ghcr.io has no path, but overridePath is set
    (patches/worker/70-x.yaml:7); append /v2 to its URL [mirror-path]
  files:
    worker/70-x.yaml: |
      machine:
        registries:
          mirrors:
            ghcr.io:
              endpoints: [https://a.example.net/v2/ghcr,
                https://b.example.net]
              overridePath: true
- rule: own-link
  stack: bonded
  versions: fields
  line: >-
    patches/node/cp1/70-x.yaml:7 (cp1): sets MTU 1400 on the primary link (patches/all/20-network.yaml.j2:23),
    which has MTU 1500; set the link's vlan.mtu in the stack file instead [own-link]
  files:
    node/cp1/70-x.yaml: |
      machine:
        network:
          interfaces:
            - interface: bond0
              vlans:
                - vlanId: 20
                  mtu: 1400
- rule: vip-twice
  stack: bonded
  line: >-
    patches/controlplane/70-x.yaml:3 (cp1): assigns the VIP 192.168.1.120 to eth5 in Layer2VIPConfig, but
    patches/all/22-addresses.yaml.j2:15 already assigns it to bond0.20 in Layer2VIPConfig; remove it: the stack file
    determines the VIP's link [vip-twice]
  files:
    controlplane/70-x.yaml: |
      apiVersion: v1alpha1
      kind: Layer2VIPConfig
      name: 192.168.1.120
      link: eth5
- rule: vlan-mtu
  stack: bonded
  line: >-
    patches/node/cp1/70-x.yaml:6 (cp1): VLAN storage has MTU 9000, but its parent bond0 has 1500 in
    patches/all/21-links.yaml.j2:15; lower the VLAN's MTU to 1500 or less, or raise the MTU of bond0 to 9000
    [vlan-mtu]
  files:
    node/cp1/70-x.yaml: |
      apiVersion: v1alpha1
      kind: VLANConfig
      name: storage
      vlanID: 30
      parent: bond0
      mtu: 9000
- rule: link-name
  line: >-
    patches/node/cp1/70-x.yaml:3 (cp1): link name storage-of-rack-7 is longer than the kernel limit of 15
    characters; use a shorter name [link-name]
  files:
    node/cp1/70-x.yaml: |
      apiVersion: v1alpha1
      kind: DummyLinkConfig
      name: storage-of-rack-7
- rule: firewall-locks-out
  line: >-
    patches/worker/70-x.yaml:3 (w1): the default action blocks operators (including talos-stacks) and cp1 from the
    Talos API (50000/tcp), cp1 from the kubelet (10250/tcp), because no rule allows it; use the firewall section of
    the stack file instead, or allow this traffic [firewall-locks-out]
  files:
    worker/70-x.yaml: |
      apiVersion: v1alpha1
      kind: NetworkDefaultActionConfig
      ingress: block
- rule: firewall-drops-answers
  line: >-
    patches/worker/70-x.yaml:5 (w1): NetworkRuleConfig/udp drops replies to the node's outgoing UDP connections
    (such as DNS, NTP and image pulls) from outside its subnets, because the default action is accept; list only
    the ports of services, or set the default action to ingress: block, which allows replies
    [firewall-drops-answers]
  files:
    worker/70-x.yaml: |
      apiVersion: v1alpha1
      kind: NetworkRuleConfig
      name: udp
      portSelector:
        ports: [1-65535]
        protocol: udp
      ingress:
        - subnet: 192.168.1.0/24
- rule: whole-disk
  line: >-
    patches/worker/70-x.yaml:3 (w1): machine.disks lists the system disk /dev/sda, and would mount Talos's own
    partitions; use another disk, or a UserVolumeConfig, which allocates free space on the system disk
    [whole-disk]
  files:
    worker/70-x.yaml: |
      machine:
        disks:
          - { device: /dev/sda, partitions: [{ mountpoint: /var/lib/data }] }
          - { device: /dev/sdb, partitions: [{ mountpoint: /var/lib/more }] }
- rule: whole-disk
  versions: talos-1.13
  line: >-
    patches/worker/70-x.yaml:7 (w1): the selector of data uses system_disk, which is unavailable for whole-disk
    volumes; match by wwid or serial, as shown by talosctl get disks [whole-disk]
  files:
    worker/70-x.yaml: |
      apiVersion: v1alpha1
      kind: UserVolumeConfig
      name: data
      volumeType: disk
      provisioning:
        diskSelector:
          match: "!system_disk"
- rule: whole-disk-guess
  warns: true
  line: >-
    patches/worker/70-x.yaml:7 (w1): the selector of whole-disk volume data may match several disks, or the system
    disk; match by wwid or serial, as shown by talosctl get disks [whole-disk-guess]
  files:
    worker/70-x.yaml: |
      apiVersion: v1alpha1
      kind: UserVolumeConfig
      name: data
      volumeType: disk
      provisioning:
        diskSelector:
          match: disk.rotational
- rule: mount
  versions: fields
  warns: true
  line: >-
    patches/worker/71-y.yaml:5 (w1): mounts /var/lib/data from the system disk, but volume data
    (patches/worker/70-x.yaml:3) is at /var/mnt/data; use source: /var/mnt/data [mount]
  files:
    worker/70-x.yaml: |
      apiVersion: v1alpha1
      kind: UserVolumeConfig
      name: data
      provisioning: { minSize: 1GB, diskSelector: { match: disk.serial == "a" } }
    worker/71-y.yaml: |
      machine:
        kubelet:
          extraMounts:
            - destination: /var/lib/data
              source: /var/lib/data
              type: bind
- rule: tpm-key
  line: >-
    patches/worker/70-x.yaml:8 (w1): requires a TPM, but the node has none; set tpm: true on the node in the stack
    file, or use a kms, static or nodeID key [tpm-key]
  files:
    worker/70-x.yaml: |
      apiVersion: v1alpha1
      kind: VolumeConfig
      name: STATE
      encryption:
        provider: luks2
        keys:
          - slot: 0
            tpm: {}
- rule: certificate-encoding
  line: >-
    patches/all/70-x.yaml:1 (cp1, w1): büro.example.net in machine.certSANs is not ASCII, so Talos cannot issue the
    certificate; write the name in Punycode, with the prefix xn--, or remove it [certificate-encoding]
  files:
    all/70-x.yaml: |
      machine: {certSANs: [büro.example.net, xn--bro-hoa.example.net]}
- rule: certificate-name
  warns: true
  line: >-
    patches/all/70-x.yaml:1 (cp1, w1): 0.0.0.0 in machine.certSANs is neither a DNS name nor a host address; list
    each name or address separately, without a scheme, port or prefix length, or remove it [certificate-name]
  files:
    all/70-x.yaml: |
      machine: {certSANs: [0.0.0.0]}
- rule: mirror-path-v2
  warns: true
  line: >-
    patches/all/70-x.yaml:1 (cp1, w1): mirror harbor.example.net of quay.io has a path without /v2; use the path
    /hub/v2, or /v2/hub with overridePath: true, as the mirror's documentation says [mirror-path-v2]
  files:
    all/70-x.yaml: |
      machine: {registries: {mirrors: {quay.io: {endpoints: [https://harbor.example.net/hub]}}}}
- rule: mirror-path-twice
  warns: true
  line: >-
    patches/all/70-x.yaml:1 (cp1, w1): mirror mirror.example.net of quay.io has /v2 in its path, and containerd
    appends another /v2; set overridePath: true for it [mirror-path-twice]
  files:
    all/70-x.yaml: |
      machine: {registries: {mirrors: {quay.io: {endpoints: [https://mirror.example.net/v2/quay]}}}}
- rule: pods-without-addresses
  warns: true
  line: >-
    patches/all/70-x.yaml:3 (cp1): allows 500 pods per node, but a /24 node CIDR has only 253 addresses; set
    KubeletConfig:config.maxPods to 253 or less, or lower KubeNetworkConfig:nodeCIDRMaskSizeIPv4
    [pods-without-addresses]
  files:
    all/70-x.yaml: |
      apiVersion: v1alpha1
      kind: KubeletConfig
      config: {maxPods: 500}
- rule: own-argument
  line: >-
    patches/controlplane/70-x.yaml:3 (cp1): the API server will not start: Talos manages the argument
    tls-cert-file; remove it [own-argument]
  files:
    controlplane/70-x.yaml: |
      apiVersion: v1alpha1
      kind: KubeAPIServerConfig
      extraArgs: {tls-cert-file: /var/a}
- rule: own-argument
  line: >-
    patches/controlplane/70-x.yaml:3 (cp1): etcd will not start: Talos manages the argument
    listen-client-http-urls; remove it [own-argument]
  files:
    controlplane/70-x.yaml: |
      apiVersion: v1alpha1
      kind: EtcdMemberConfig
      extraArgs: {listen-client-http-urls: "http://0.0.0.0:2383"}
- rule: own-argument
  line: >-
    patches/worker/70-x.yaml:3 (w1): the kubelet will not start: Talos manages the argument cert-dir; remove it
    [own-argument]
  files:
    worker/70-x.yaml: |
      apiVersion: v1alpha1
      kind: KubeletConfig
      extraArgs: {cert-dir: /var/a}
- rule: kubelet-setting
  line: >-
    patches/worker/70-x.yaml:3 (w1): the kubelet will not start: unknown setting maxpods; fix the name (did you
    mean "maxPods"?) [kubelet-setting]
  files:
    worker/70-x.yaml: |
      apiVersion: v1alpha1
      kind: KubeletConfig
      config: {maxpods: 200}
- rule: kubelet-setting
  line: >-
    patches/worker/70-x.yaml:4 (w1): the kubelet will not start: systemReserved must be a map of strings;
    fix the value [kubelet-setting]
  files:
    worker/70-x.yaml: |
      apiVersion: v1alpha1
      kind: KubeletConfig
      config:
        systemReserved: {cpu: 1}
- rule: kubelet-setting
  line: >-
    patches/worker/70-x.yaml:4 (w1): the kubelet will not start: shutdownGracePeriod must be a duration string such
    as 30s; fix the value [kubelet-setting]
  files:
    worker/70-x.yaml: |
      apiVersion: v1alpha1
      kind: KubeletConfig
      config:
        shutdownGracePeriod: 60
- rule: file-outside-var
  line: >-
    patches/worker/70-x.yaml:3 (w1): creates /etc/multipath.conf outside /var, so the node will not boot; use a
    path under /var [file-outside-var]
  files:
    worker/70-x.yaml: |
      machine:
        files:
          - {path: /etc/multipath.conf, op: create, permissions: 0o644, content: a}
- rule: unseen-file
  versions: fields
  line: >-
    patches/controlplane/70-x.yaml:3 (cp1): the API server cannot see /var/a/authentication.yaml, which is not
    mounted in its pod; mount it with cluster.apiServer.extraVolumes [unseen-file]
  files:
    controlplane/70-x.yaml: |
      cluster:
        apiServer:
          extraArgs: {authentication-config: /var/a/authentication.yaml}
- rule: unseen-file
  line: >-
    patches/controlplane/70-x.yaml:3 (cp1): the API server cannot see /var/a/kubeconfig, which is not mounted in
    its pod; remove it: contract v1.14 and later do not support extra volumes [unseen-file]
  files:
    controlplane/70-x.yaml: |
      apiVersion: v1alpha1
      kind: KubeAPIServerConfig
      extraArgs: {audit-webhook-config-file: /var/a/kubeconfig}
- rule: unseen-file
  versions: talos-1.14
  line: >-
    patches/controlplane/70-x.yaml:7 (cp1): the API server cannot see /var/a/kubeconfig, which is not mounted in
    its pod; remove it: contract v1.14 and later do not support extra volumes [unseen-file]
  files:
    controlplane/70-x.yaml: |
      apiVersion: v1alpha1
      kind: KubeAuthorizerConfig
      name: company
      type: Webhook
      webhook:
        timeout: 3s
        connectionInfo: {type: KubeConfigFile, kubeConfigFile: /var/a/kubeconfig}
- rule: talos-refuses
  line: >-
    patches/controlplane/70-x.yaml:7 (cp1): KubeAuthorizerConfig/company: webhook.connectionInfo cannot be a
    KubeConfigFile; put the file's content in kubeconfig; fix the patch, or the stack file key that the patch reads
    [talos-refuses]
  files:
    controlplane/70-x.yaml: |
      apiVersion: v1alpha1
      kind: KubeAuthorizerConfig
      name: company
      type: Webhook
      webhook:
        timeout: 3s
        connectionInfo: {type: KubeConfigFile, kubeConfigFile: /var/a/kubeconfig}
- rule: unseen-file
  versions: fields
  line: >-
    patches/controlplane/70-x.yaml:3 (cp1): the API server does not run as root and cannot read /var/a/kubeconfig;
    set permissions: 0o444 [unseen-file]
  files:
    controlplane/70-x.yaml: |
      machine:
        files:
          - {path: /var/a/kubeconfig, op: create, permissions: 0o600, content: a}
      cluster:
        apiServer:
          extraArgs: {audit-webhook-config-file: /a/kubeconfig}
          extraVolumes: [{hostPath: /var/a, mountPath: /a}]
- rule: unwritten-file
  versions: fields
  warns: true
  line: >-
    patches/controlplane/70-x.yaml:3 (cp1): the scheduler will not start until /var/a/ca.crt exists, and no
    patch writes it; add it to machine.files [unwritten-file]
  files:
    controlplane/70-x.yaml: |
      cluster:
        scheduler:
          extraArgs: {client-ca-file: /a/ca.crt}
          extraVolumes: [{hostPath: /var/a, mountPath: /a}]
- rule: unreached
  warns: true
  line: >-
    patches/controlplane/70-x.yaml:6 (cp1): this audit rule never matches, because rule 1 before it matches
    everything; move it before that rule [unreached]
  files:
    controlplane/70-x.yaml: |
      apiVersion: v1alpha1
      kind: KubeAuditPolicyConfig
      configuration:
        apiVersion: audit.k8s.io/v1
        kind: Policy
        rules:
          - {level: Metadata, omitStages: [RequestReceived]}
          - {level: None, users: ["system:kube-proxy"]}
- rule: unreached
  warns: true
  line: >-
    patches/controlplane/70-x.yaml:4 (cp1): this audit rule never matches, because rule 2 before it matches
    everything; move it before that rule [unreached]
  files:
    controlplane/70-x.yaml: |
      apiVersion: v1alpha1
      kind: KubeAuditPolicyConfig
      configuration:
        rules:
          - {level: None, verbs: [watch]}
          - {level: Metadata}
          - {level: None, users: ["system:kube-proxy"]}
- rule: unreached
  warns: true
  line: >-
    patches/controlplane/70-x.yaml:5 (cp1): these keys for secrets are never used, because the keys in the
    generated base config come first; remove them [unreached]
  files:
    controlplane/70-x.yaml: |
      apiVersion: v1alpha1
      kind: KubeEtcdEncryptionConfig
      config:
        resources:
          - resources: [configmaps, secrets]
            providers: [{identity: {}}]
- rule: anonymous-access
  warns: true
  line: >-
    patches/controlplane/70-x.yaml:4 (cp1): does not set anonymous, so the API server accepts anonymous requests
    on all paths; add anonymous: {enabled: true, conditions: [{path: /livez}, {path: /readyz}, {path: /healthz}]}
    [anonymous-access]
  files:
    controlplane/70-x.yaml: |
      apiVersion: v1alpha1
      kind: KubeAuthenticationConfig
      configuration:
        jwt: []
- rule: static-pod
  line: >-
    patches/worker/70-x.yaml:4 (w1): a static pod has no spec.containers, so the kubelet rejects all static pods;
    add it, or remove the pod [static-pod]
  files:
    worker/70-x.yaml: |
      machine:
        pods:
          - {apiVersion: v1, kind: Pod, metadata: {name: good}, spec: {containers: [{name: a, image: a.example/a}]}}
          - {apiVersion: apps/v1, kind: Deployment, metadata: {name: cache}, spec: {template: {}}}
- rule: static-pod
  line: >-
    patches/controlplane/70-x.yaml:5 (cp1): a static pod has no spec.containers[0].image, so the kubelet rejects
    all static pods; add it, or remove the pod [static-pod]
  files:
    controlplane/70-x.yaml: |
      apiVersion: v1alpha1
      kind: KubeStaticPodConfig
      name: cache
      pod:
        metadata: {name: cache}
        spec: {containers: [{name: cache}]}
- rule: static-pod-twice
  line: >-
    patches/worker/70-x.yaml:4 (w1): static pod default/cache is already defined at patches/worker/70-x.yaml:3,
    and the kubelet runs only one; use another name [static-pod-twice]
  files:
    worker/70-x.yaml: |
      machine:
        pods:
          - {apiVersion: v1, kind: Pod, metadata: {name: cache}, spec: {containers: [{name: a, image: a.example/a}]}}
          - {apiVersion: v1, kind: Pod, metadata: {name: cache, namespace: default}, spec: {containers: [{name: a, image: a.example/a}]}}
- rule: static-pod-twice
  line: >-
    patches/controlplane/70-x.yaml:5 (cp1): static pod kube-system/kube-scheduler is already defined by Talos, and
    the kubelet runs only one; use another name [static-pod-twice]
  files:
    controlplane/70-x.yaml: |
      apiVersion: v1alpha1
      kind: KubeStaticPodConfig
      name: scheduler
      pod:
        metadata: {name: kube-scheduler, namespace: kube-system}
        spec: {containers: [{name: a, image: a.example/a}]}
- rule: missing-extension
  line: >-
    patches/worker/70-x.yaml:4 (w1): kernel module drbd requires siderolabs/drbd, which is not in image default;
    add it to images.default.extensions in the stack file [missing-extension]
  files:
    worker/70-x.yaml: |
      machine:
        kernel:
          modules:
            - name: drbd
- rule: missing-extension
  line: >-
    patches/worker/70-x.yaml:3 (w1): kernel module nvidia_uvm requires
    siderolabs/nvidia-open-gpu-kernel-modules-lts, which is not in image default; add it to
    images.default.extensions in the stack file [missing-extension]
  files:
    worker/70-x.yaml: |
      apiVersion: v1alpha1
      kind: KernelModuleConfig
      name: nvidia_uvm
- rule: missing-extension
  line: >-
    patches/worker/70-x.yaml:3 (w1): service tailscale requires siderolabs/tailscale, which is not in image
    default; add it to images.default.extensions in the stack file [missing-extension]
  files:
    worker/70-x.yaml: |
      apiVersion: v1alpha1
      kind: ExtensionServiceConfig
      name: tailscale
      environment: [TS_ROUTES=10.0.0.0/8]
- rule: mirror-path
  line: >-
    patches/all/70-x.yaml:5 (cp1, w1): mirror mirror.example.net of docker.io has no path, but overridePath is set
    (patches/all/70-x.yaml:5); append /v2 to its URL [mirror-path]
  files:
    all/70-x.yaml: |
      apiVersion: v1alpha1
      kind: RegistryMirrorConfig
      name: docker.io
      endpoints:
        - {url: "https://mirror.example.net", overridePath: true}
- rule: unused-credential
  stack: mirrored
  warns: true
  line: >-
    patches/worker/70-x.yaml:4 (w1): the TLS config for docker.io does not apply to its mirrors (mirror.example.net,
    patches/all/28-registries.yaml.j2:21); use the mirror's host name, mirror.example.net [unused-credential]
  files:
    worker/70-x.yaml: |
      machine:
        registries:
          config:
            docker.io: {tls: {insecureSkipVerify: true}}
- rule: talos-refuses
  line: >-
    patches/worker/70-x.yaml:4 (w1): RegistryTLSConfig/registry.example.net: ca is not a valid certificate: its PEM
    header must be CERTIFICATE; fix the patch, or the stack file key that the patch reads [talos-refuses]
  files:
    worker/70-x.yaml: |
      apiVersion: v1alpha1
      kind: RegistryTLSConfig
      name: registry.example.net
      ca: no PEM
- rule: talos-refuses
  line: >-
    patches/all/70-x.yaml:3 (cp1, w1): ImageCacheConfig: machine.features.imageCache is also set; remove it; fix
    the patch, or the stack file key that the patch reads [talos-refuses]
  files:
    all/70-x.yaml: |
      machine:
        features:
          imageCache: {localEnabled: true}
      ---
      apiVersion: v1alpha1
      kind: ImageCacheConfig
      local: {enabled: true}
- rule: free-list-doubles
  line: >-
    patches/controlplane/70-x.yaml:5 (cp1): kube-system appears twice in
    KubeAdmissionControlConfig/PodSecurity:configuration.exemptions.namespaces, first in the generated base
    config; set it in one place only: Talos appends lists [free-list-doubles]
  files:
    controlplane/70-x.yaml: |
      apiVersion: v1alpha1
      kind: KubeAdmissionControlConfig
      name: PodSecurity
      configuration:
        exemptions: {namespaces: [kube-system]}
- rule: free-list-doubles
  line: >-
    patches/controlplane/70-x.yaml:4 (cp1): packed appears twice in KubeSchedulerConfig:config.profiles, first in
    patches/controlplane/70-x.yaml:4; set it in one place only: Talos appends lists [free-list-doubles]
  files:
    controlplane/70-x.yaml: |
      apiVersion: v1alpha1
      kind: KubeSchedulerConfig
      config:
        profiles: [{schedulerName: packed}, {schedulerName: packed}]
- rule: form-of-contract
  line: >-
    patches/controlplane/70-x.yaml:3 (cp1): cluster.apiServer.extraVolumes does not exist in contract $CONTRACT;
    remove it: extra volumes are not supported [form-of-contract]
  files:
    controlplane/70-x.yaml: |
      cluster:
        apiServer:
          extraVolumes: [{hostPath: /var/a, mountPath: /a}]
- rule: form-of-contract
  line: >-
    patches/worker/70-x.yaml:3 (w1): machine.network.searchDomains is replaced by a document in contract $CONTRACT;
    use searchDomains.domains in a ResolverConfig [form-of-contract]
  files:
    worker/70-x.yaml: |
      machine:
        network:
          searchDomains: [example.net]
- rule: list-doubles
  line: >-
    patches/worker/70-x.yaml:3 (w1): a appears twice in rules, first in patches/worker/70-x.yaml:3; set it in one
    place only: Talos appends lists [list-doubles]
  files:
    worker/70-x.yaml: |
      apiVersion: v1alpha1
      kind: UdevRulesConfig
      rules: [a, a]
- rule: talos-refuses
  line: >-
    patches/worker/70-x.yaml:3 (w1): SysfsConfig: params: a key is empty; fix the patch, or the stack file key
    that the patch reads [talos-refuses]
  files:
    worker/70-x.yaml: |
      apiVersion: v1alpha1
      kind: SysfsConfig
      params: {"": performance}
- rule: talos-refuses
  line: >-
    patches/worker/70-x.yaml:4 (w1): WatchdogTimerConfig: timeout must be at least 10s; fix the patch, or the
    stack file key that the patch reads [talos-refuses]
  files:
    worker/70-x.yaml: |
      apiVersion: v1alpha1
      kind: WatchdogTimerConfig
      device: /dev/watchdog0
      timeout: 5s
- rule: talos-refuses
  line: >-
    patches/worker/70-x.yaml:4 (w1): KmsgLogConfig/collector: url must be tcp or udp, with a port and without a
    path; fix the patch, or the stack file key that the patch reads [talos-refuses]
  files:
    worker/70-x.yaml: |
      apiVersion: v1alpha1
      kind: KmsgLogConfig
      name: collector
      url: https://logs.example.net
- rule: talos-refuses
  line: >-
    patches/worker/70-x.yaml:3 (w1): KubeNodeConfig: annotations: "owner of it" must have a name of 1 to 63 letters,
    digits, -, _ and .; fix the patch, or the stack file key that the patch reads [talos-refuses]
  files:
    worker/70-x.yaml: |
      apiVersion: v1alpha1
      kind: KubeNodeConfig
      annotations: {"owner of it": storage}
- rule: talos-refuses
  line: >-
    patches/worker/70-x.yaml:3 (w1): StaticHostConfig/nas: name must be an IP address; fix the patch, or the stack
    file key that the patch reads [talos-refuses]
  files:
    worker/70-x.yaml: |
      apiVersion: v1alpha1
      kind: StaticHostConfig
      name: nas
      hostnames: [nas.example.net]
- rule: talos-refuses
  versions: fields
  line: >-
    patches/worker/70-x.yaml.j2:7 (w1): machine.network wg0: wireguard: peers[0].publicKey must be 32 bytes encoded
    in base64; fix the patch, or the stack file key that the patch reads [talos-refuses]
  files:
    worker/70-x.yaml.j2: |
      machine:
        network:
          interfaces:
            - interface: wg0
              wireguard:
                privateKey: {{ secret("wireguardKey") | flow }}
                peers: [{publicKey: short, allowedIPs: [10.9.0.0/24]}]
- rule: talos-refuses
  stack: without-discovery
  line: >-
    patches/worker/70-x.yaml:3 (w1): KubeSpan requires a DiscoveryServiceConfig; fix the patch, or the stack file key
    that the patch reads [talos-refuses]
  files:
    worker/70-x.yaml: |
      apiVersion: v1alpha1
      kind: KubeSpanConfig
      enabled: true
- rule: own-link
  stack: bare-metal
  line: >-
    patches/worker/70-x.yaml:4 (w1): adds 10.20.0.12/24 to the primary link (patches/all/21-links.yaml.j2:11),
    which has 192.168.1.122/24; remove it, or put it on another interface or VLAN [own-link]
  files:
    worker/70-x.yaml: |
      apiVersion: v1alpha1
      kind: LinkConfig
      name: enp3s0
      addresses: [{address: 10.20.0.12/24}]
- rule: own-link
  stack: bare-metal
  line: >-
    patches/worker/70-x.yaml:4 (w1): adds a second default route via 192.168.1.2 to the primary link
    (patches/all/21-links.yaml.j2:11), whose gateway is 192.168.1.1; set the gateway in the stack file instead, or
    give the route a metric above 1024 [own-link]
  files:
    worker/70-x.yaml: |
      apiVersion: v1alpha1
      kind: LinkConfig
      name: enp3s0
      routes: [{gateway: 192.168.1.2}]
- rule: own-link
  stack: bare-metal
  line: >-
    patches/worker/70-x.yaml:4 (w1): takes down the primary link (patches/all/21-links.yaml.j2:11), which holds
    the node's address; remove it [own-link]
  files:
    worker/70-x.yaml: |
      apiVersion: v1alpha1
      kind: LinkConfig
      name: enp3s0
      up: false
- rule: own-link
  stack: bare-metal
  line: >-
    patches/worker/70-x.yaml:4 (w1): adds the primary link (patches/all/21-links.yaml.j2:11) to BridgeConfig br0,
    so it loses its own address; use another interface [own-link]
  files:
    worker/70-x.yaml: |
      apiVersion: v1alpha1
      kind: BridgeConfig
      name: br0
      links: [enp3s0]
- rule: own-link
  line: >-
    patches/worker/70-x.yaml:4 (w1): adds the primary link (patches/all/21-links.yaml.j2:11) to VRFConfig blue, so
    its routes leave the main table; use another interface [own-link]
  files:
    worker/70-x.yaml: |
      apiVersion: v1alpha1
      kind: VRFConfig
      name: blue
      links: [eth0]
      table: 123
- rule: own-link
  stack: leased
  versions: fields
  line: >-
    patches/worker/70-x.yaml:4 (w1): makes Talos ignore the primary link (patches/all/20-network.yaml.j2:6),
    leaving it without an address; remove it [own-link]
  files:
    worker/70-x.yaml: |
      machine:
        network:
          interfaces:
            - { interface: eth0, ignore: true }
- rule: own-link
  stack: bonded
  line: >-
    patches/worker/70-x.yaml:4 (w1): sets MTU 9000 on the primary link (patches/all/21-links.yaml.j2:11), which
    has MTU 1500; set the link's mtu in the stack file instead [own-link]
  files:
    worker/70-x.yaml: |
      apiVersion: v1alpha1
      kind: BondConfig
      name: bond0
      mtu: 9000
- rule: own-link
  stack: bonded
  line: >-
    patches/worker/70-x.yaml:4 (w1): overrides bondMode of the bond at patches/all/21-links.yaml.j2:11; set it in
    the link's bond in the stack file instead [own-link]
  files:
    worker/70-x.yaml: |
      apiVersion: v1alpha1
      kind: BondConfig
      name: bond0
      bondMode: active-backup
- rule: own-link
  stack: bonded
  line: >-
    patches/worker/70-x.yaml:4 (w1): adds port0 to BridgeConfig br0, but it is already a member of the bond at
    patches/all/21-links.yaml.j2:11; use another interface [own-link]
  files:
    worker/70-x.yaml: |
      apiVersion: v1alpha1
      kind: BridgeConfig
      name: br0
      links: [port0]
- rule: vlan-twice
  stack: bonded
  line: >-
    patches/worker/70-x.yaml:1 (w1): VLANConfig storage defines VLAN bond0.20, which VLANConfig bond0.20 already
    defines at patches/all/21-links.yaml.j2:22; merge the two documents [vlan-twice]
  files:
    worker/70-x.yaml: |
      apiVersion: v1alpha1
      kind: VLANConfig
      name: storage
      parent: bond0
      vlanID: 20
- rule: dhcp-beside-address
  stack: bare-metal
  line: >-
    patches/worker/70-x.yaml:1 (w1): enables DHCP on enp3s0, which gets 192.168.1.122 from the stack file; remove
    it [dhcp-beside-address]
  files:
    worker/70-x.yaml: |
      apiVersion: v1alpha1
      kind: DHCPv4Config
      name: enp3s0
- rule: mount
  warns: true
  line: >-
    patches/worker/70-x.yaml:7 (w1): mounts /data, which cannot exist because the root file system is read-only;
    use a path under /var, or a volume under /var/mnt [mount]
  files:
    worker/70-x.yaml: |
      apiVersion: v1alpha1
      kind: KubeStaticPodConfig
      name: cache
      pod:
        metadata: {name: cache}
        spec:
          volumes: [{name: data, hostPath: {path: /data}}]
          containers: [{name: a, image: a.example/a}]
- rule: kubelet-setting
  line: >-
    patches/worker/70-x.yaml:3 (w1): the kubelet will not start: maxPods must be a number; fix the value
    [kubelet-setting]
  files:
    worker/70-x.yaml: |
      apiVersion: v1alpha1
      kind: KubeletConfig
      config: {maxPods: "200"}
- rule: kubelet-setting
  line: >-
    patches/worker/70-x.yaml:3 (w1): the kubelet will not start: failSwapOn must be true or false; fix the value
    [kubelet-setting]
  files:
    worker/70-x.yaml: |
      apiVersion: v1alpha1
      kind: KubeletConfig
      config: {failSwapOn: "no"}
- rule: authentication-twice
  versions: fields
  line: >-
    patches/controlplane/70-x.yaml:6 (cp1): the API server will not start: anonymous in this file conflicts with
    the argument anonymous-auth; remove it: Talos disables anonymous access [authentication-twice]
  files:
    controlplane/70-x.yaml: |
      machine:
        files:
          - path: /var/a/authentication.yaml
            op: create
            permissions: 0o444
            content: |
              kind: AuthenticationConfiguration
              anonymous: {enabled: false}
      cluster:
        apiServer:
          extraVolumes: [{hostPath: /var/a, mountPath: /var/a}]
          extraArgs:
            authentication-config: /var/a/authentication.yaml
- rule: authentication-twice
  versions: fields
  line: >-
    patches/controlplane/70-x.yaml:6 (cp1): the API server will not start: jwt in this file conflicts with the
    argument oidc-issuer-url; configure all issuers in the file, and remove apiServer.oidc from the stack file
    [authentication-twice]
  files:
    controlplane/70-x.yaml: |
      machine:
        files:
          - path: /var/a/authentication.yaml
            op: create
            permissions: 0o444
            content: |
              kind: AuthenticationConfiguration
              jwt: []
      cluster:
        apiServer:
          extraVolumes: [{hostPath: /var/a, mountPath: /var/a}]
          extraArgs:
            authentication-config: /var/a/authentication.yaml
            oidc-issuer-url: https://login.example.net
            oidc-client-id: kubernetes
- rule: certificate-name
  warns: true
  line: >-
    patches/controlplane/70-x.yaml:3 (cp1): https://k8s.example.net in KubeAPIServerConfig:certExtraSANs is
    neither a DNS name nor a host address; list each name or address separately, without a scheme, port or prefix
    length, or remove it [certificate-name]
  files:
    controlplane/70-x.yaml: |
      apiVersion: v1alpha1
      kind: KubeAPIServerConfig
      certExtraSANs: ["https://k8s.example.net"]
- rule: address
  stack: dual-stack
  versions: fields
  line: >-
    patches/node/w1/70-x.yaml:4 (w1): sets the address fd00:1::77/64, but the stack file specifies 192.168.1.122
    and fd00:1::b1; remove it from the patch, or change the address of w1 in the stack file [address]
  files:
    node/w1/70-x.yaml: |
      machine:
        network:
          interfaces:
            - {interface: eth7, addresses: ["fd00:1::77/64"]}
- rule: vip-twice
  stack: dual-stack
  line: >-
    patches/controlplane/70-x.yaml:3 (cp1): assigns the VIP fd00:1::120 to eth5 in Layer2VIPConfig, but
    patches/all/22-addresses.yaml.j2:15 already assigns it to bond0.20 in Layer2VIPConfig; remove it: the stack
    file determines the VIP's link [vip-twice]
  files:
    controlplane/70-x.yaml: |
      apiVersion: v1alpha1
      kind: Layer2VIPConfig
      name: fd00:1::120
      link: eth5
- rule: own-link
  stack: dual-stack
  versions: fields
  line: >-
    patches/node/cp1/70-x.yaml:6 (cp1): adds a second default route via fe80::2 to the primary link
    (patches/all/20-network.yaml.j2:23), whose gateway is fe80::1; set the gateway in the stack file instead, or
    give the route a metric above 1024 [own-link]
  files:
    node/cp1/70-x.yaml: |
      machine:
        network:
          interfaces:
            - interface: bond0
              vlans:
                - {vlanId: 20, routes: [{network: "::/0", gateway: "fe80::2"}]}
- rule: topology-owned
  stack: ipv6-first
  line: >-
    patches/worker/70-x.yaml:4 (w1): KubeletConfig:extraArgs.node-ip is 192.168.1.122, but the stack file specifies
    fd00:1::b1,192.168.1.122; remove it from the patch, or set the node's address in the stack file [topology-owned]
  files:
    worker/70-x.yaml: |
      apiVersion: v1alpha1
      kind: KubeletConfig
      extraArgs:
        node-ip: 192.168.1.122
- rule: kubelet-subnets
  stack: dual-stack
  line: >-
    patches/worker/70-x.yaml:4 (w1): KubeNodeConfig:nodeIP.validSubnets leaves the kubelet without an address:
    192.168.1.0/24, !192.168.1.120/32, fd00:1::b1/128, !fd00:1::/64 does not match fd00:1::b1; include the node's
    network fd00:1::/64, and do not exclude fd00:1::b1 [kubelet-subnets]
  files:
    worker/70-x.yaml: |
      apiVersion: v1alpha1
      kind: KubeNodeConfig
      nodeIP:
        validSubnets: ["!fd00:1::/64"]
- rule: topology-owned
  line: >-
    patches/worker/70-x.yaml:4 (w1): KubeletConfig:extraArgs.node-ip is 10.9.0.1, but the stack file specifies
    192.168.1.122; remove it from the patch, or set the node's address in the stack file [topology-owned]
  files:
    worker/70-x.yaml: |
      apiVersion: v1alpha1
      kind: KubeletConfig
      extraArgs:
        node-ip: 10.9.0.1
- rule: topology-owned
  line: >-
    patches/controlplane/70-x.yaml:4 (cp1): KubeControllerManagerConfig:extraArgs.cluster-cidr is 10.0.0.0/8, but
    the stack file specifies 10.244.0.0/16; remove it from the patch, or set network.podSubnets in the stack file
    [topology-owned]
  files:
    controlplane/70-x.yaml: |
      apiVersion: v1alpha1
      kind: KubeControllerManagerConfig
      extraArgs:
        cluster-cidr: 10.0.0.0/8
- rule: topology-owned
  line: >-
    patches/controlplane/70-x.yaml:4 (cp1): KubeletConfig:extraArgs.hostname-override is other, but the stack file
    specifies cp1; remove it from the patch, or set the node's name in the stack file [topology-owned]
  files:
    controlplane/70-x.yaml: |
      apiVersion: v1alpha1
      kind: KubeletConfig
      extraArgs:
        hostname-override: [other]
- rule: registered-taint
  line: >-
    patches/worker/70-x.yaml:4 (w1): the kubelet cannot register the node: unknown taint effect NoSchedul; use one
    of NoSchedule, PreferNoSchedule, NoExecute [registered-taint]
  files:
    worker/70-x.yaml: |
      apiVersion: v1alpha1
      kind: KubeletConfig
      extraArgs:
        register-with-taints: a:NoExecute,b=c:NoSchedul
- rule: registered-taint
  line: >-
    patches/worker/70-x.yaml:6 (w1): the kubelet cannot register the node: unknown taint effect NoSchedul; use one
    of NoSchedule, PreferNoSchedule, NoExecute [registered-taint]
  files:
    worker/70-x.yaml: |
      apiVersion: v1alpha1
      kind: KubeletConfig
      config:
        registerWithTaints:
          - {key: a, effect: NoExecute}
          - {key: b, effect: NoSchedul}
- rule: registered-taint
  line: >-
    patches/worker/70-x.yaml:4 (w1): the kubelet cannot register the node: taint key a=b:NoSchedule must have a name
    of 1 to 63 letters, digits, -, _ and .; fix the key [registered-taint]
  files:
    worker/70-x.yaml: |
      apiVersion: v1alpha1
      kind: KubeletConfig
      config:
        registerWithTaints: ["a=b:NoSchedule"]
- rule: patch-word
  line: >-
    patches/worker/70-x.yaml:5 (w1): unknown directive $patch: deleted; use $patch: delete to delete, or remove
    $patch to merge [patch-word]
  files:
    worker/70-x.yaml: |
      apiVersion: v1alpha1
      kind: KubeNodeConfig
      labels:
        example.net/rack:
          $patch: deleted
- rule: template-in-plain-file
  line: >-
    patches/worker/70-x.yaml:3 (w1): contains template syntax, but only .j2 files are rendered; rename it to
    70-x.yaml.j2 [template-in-plain-file]
  files:
    worker/70-x.yaml: |
      machine:
        nodeLabels:
          example.net/rack: {{ node.data.rack }}
          example.net/zone: "{{ node.zone }}"
- rule: talos-refuses
  line: >-
    patches/worker/70-x.yaml:7 (w1): UserVolumeConfig/data: provisioning.diskSelector.match: disk has no field serail
    in: disk.serail == 'a'; fix the patch, or the stack file key that the patch reads [talos-refuses]
  files:
    worker/70-x.yaml: |
      apiVersion: v1alpha1
      kind: UserVolumeConfig
      name: data
      volumeType: disk
      provisioning:
        diskSelector:
          match: disk.serail == 'a'
- rule: interface-name
  versions: fields
  line: >-
    patches/worker/70-x.yaml:4 (w1): no interface ens18 on proxmox, where interfaces are named eth0, eth1, ...;
    use eth0 or another ethN name [interface-name]
  files:
    worker/70-x.yaml: |
      machine:
        network:
          interfaces:
            - {interface: ens18, dhcp: true}
- rule: interface-name
  line: >-
    patches/worker/70-x.yaml:3 (w1): no interface enp6s19 on proxmox, where interfaces are named eth0, eth1, ...;
    use eth0 or another ethN name [interface-name]
  files:
    worker/70-x.yaml: |
      apiVersion: v1alpha1
      kind: DHCPv4Config
      name: enp6s19
- rule: topology-owned
  line: >-
    patches/node/w1/70-x.yaml:5 (w1): UnattendedInstallConfig:provisioning.diskSelector.match is /dev/vda, but the
    stack file specifies /dev/sda; remove it from the patch [topology-owned]
  files:
    node/w1/70-x.yaml: |
      apiVersion: v1alpha1
      kind: UnattendedInstallConfig
      provisioning:
        diskSelector:
          match: disk.dev_path == "/dev/vda"
- rule: topology-owned
  stack: bare-metal
  line: >-
    patches/node/cp1/70-x.yaml:5 (cp1): UnattendedInstallConfig:provisioning.diskSelector.match is disk.dev_path ==
    "/dev/sdb", but the stack file specifies disk.serial == "S1"; remove it from the patch, or set the node's
    installDisk in the stack file [topology-owned]
  files:
    node/cp1/70-x.yaml: |
      apiVersion: v1alpha1
      kind: UnattendedInstallConfig
      provisioning:
        diskSelector:
          match: disk.dev_path == "/dev/sdb"
- rule: empty-unsets-nothing
  line: >-
    patches/worker/71-y.yaml:3 (w1): WatchdogTimerConfig:timeout: 0s does not unset the value from
    patches/worker/70-x.yaml:4; delete it with {$patch: delete} [empty-unsets-nothing]
  files:
    worker/70-x.yaml: |
      apiVersion: v1alpha1
      kind: WatchdogTimerConfig
      device: /dev/watchdog0
      timeout: 3m0s
    worker/71-y.yaml: |
      apiVersion: v1alpha1
      kind: WatchdogTimerConfig
      timeout: 0s
- rule: empty-unsets-nothing
  versions: fields
  line: >-
    patches/worker/70-x.yaml:3 (w1): machine.install.image: "" does not unset the value from
    patches/all/15-install.yaml.j2:5; delete it with {$patch: delete} [empty-unsets-nothing]
  files:
    worker/70-x.yaml: |
      machine:
        install:
          image: ""
- rule: argument
  line: >-
    patches/controlplane/70-x.yaml:4 (cp1): the API server will not start: the argument --v has leading dashes;
    use v [argument]
  files:
    controlplane/70-x.yaml: |
      apiVersion: v1alpha1
      kind: KubeAPIServerConfig
      extraArgs:
        --v: "2"
- rule: argument
  versions: fields
  line: >-
    patches/controlplane/70-x.yaml:4 (cp1): the API server will not start: oidc-client-id requires
    oidc-issuer-url; use apiServer.oidc in the stack file, which sets both [argument]
  files:
    controlplane/70-x.yaml: |
      cluster:
        apiServer:
          extraArgs:
            oidc-client-id: kubernetes
- rule: default-route-twice
  versions: fields
  line: >-
    patches/worker/70-x.yaml:7 (w1): a second default route via 10.9.0.1 has the same metric as the one via
    192.168.1.1 (patches/all/20-network.yaml.j2:30); remove it, or set a metric above 1024 [default-route-twice]
  files:
    worker/70-x.yaml: |
      machine:
        network:
          interfaces:
            - interface: eth1
              addresses: [10.9.0.2/24]
              routes:
                - {network: 0.0.0.0/0, gateway: 10.9.0.1}
                - {network: 10.8.0.0/16, gateway: 10.9.0.1}
- rule: default-route-twice
  line: >-
    patches/worker/70-x.yaml:5 (w1): a second default route via 10.9.0.1 has the same metric as the one via
    192.168.1.1 (patches/all/21-links.yaml.j2:33); remove it, or set a metric above 1024 [default-route-twice]
  files:
    worker/70-x.yaml: |
      apiVersion: v1alpha1
      kind: LinkConfig
      name: eth1
      addresses: [{address: 10.9.0.2/24}]
      routes: [{gateway: 10.9.0.1}]
- rule: containerd-ignores
  warns: true
  line: >-
    patches/worker/70-x.yaml:4 (w1): containerd can ignore containerd.discard_unpacked_layers in this place; set
    discard_unpacked_layers under [plugins."io.containerd.cri.v1.images"] [containerd-ignores]
  files:
    worker/70-x.yaml: |
      apiVersion: v1alpha1
      kind: CRICustomizationConfig
      name: layers
      content: |
        [plugins."io.containerd.grpc.v1.cri".containerd]
          discard_unpacked_layers = false
- rule: no-room
  warns: true
  line: >-
    patches/worker/70-x.yaml:6 (w1): volume data is on the system disk, where EPHEMERAL takes all free space; set
    provisioning.maxSize in a VolumeConfig for EPHEMERAL (Talos never shrinks it, so an installed node then needs
    `talos-stacks replace NODE`, which erases /var) [no-room]
  files:
    worker/70-x.yaml: |
      apiVersion: v1alpha1
      kind: UserVolumeConfig
      name: data
      provisioning:
        diskSelector:
          match: system_disk
        minSize: 10GiB
- rule: topology-owned
  line: >-
    patches/worker/70-x.yaml:5 (w1): UnattendedInstallConfig:provisioning.diskSelector is match: !disk.rotational &&
    disk.transport != "", but the stack file specifies match: disk.dev_path == "/dev/sda"; remove it from the patch
    [topology-owned]
  files:
    worker/70-x.yaml: |
      apiVersion: v1alpha1
      kind: UnattendedInstallConfig
      provisioning:
        diskSelector:
          match: '!disk.rotational && disk.transport != ""'
- rule: api-port
  line: >-
    patches/controlplane/70-x.yaml:3 (cp1): the API server listens on port 443, but clients connect to
    https://192.168.1.120:6443; use port 443 in the endpoint, or set KubeAPIServerConfig:apiPort to 6443 [api-port]
  files:
    controlplane/70-x.yaml: |
      apiVersion: v1alpha1
      kind: KubeAPIServerConfig
      apiPort: 443
- rule: talos-refuses
  versions: fields
  line: >-
    patches/worker/70-x.yaml.j2:3 (w1): machine.nodeLabels: "a/b/c" has more than one slash; fix the patch, or the
    stack file key that the patch reads [talos-refuses]
  files:
    worker/70-x.yaml.j2: |
      machine:
        nodeLabels:
          a/b/c: {{ secret("rack") }}
- rule: registered-taint
  line: >-
    patches/worker/70-x.yaml:5 (w1): the kubelet cannot register the node: taint key "a b" must have a name of 1 to
    63 letters, digits, -, _ and .; fix the key [registered-taint]
  files:
    worker/70-x.yaml: |
      apiVersion: v1alpha1
      kind: KubeletConfig
      config:
        registerWithTaints:
          - {key: a b, effect: NoExecute}
- rule: address-of-pods
  versions: fields
  line: >-
    patches/node/w1/70-x.yaml:4 (w1): 10.244.3.5/24 overlaps the pod subnet 10.244.0.0/16; use an address in
    another network [address-of-pods]
  files:
    node/w1/70-x.yaml: |
      machine:
        network:
          interfaces:
            - { interface: eth1, addresses: [10.244.3.5/24] }
- rule: address-of-services
  warns: true
  line: >-
    patches/worker/70-x.yaml:4 (w1): 10.96.3.5/24 overlaps the service subnet 10.96.0.0/12; use an address in
    another network [address-of-services]
  files:
    worker/70-x.yaml: |
      apiVersion: v1alpha1
      kind: LinkConfig
      name: eth1
      addresses: [{ address: 10.96.3.5/24 }]
- rule: unreached-gateway
  versions: fields
  line: >-
    patches/worker/70-x.yaml:7 (w1): gateway 10.4.0.1 is not in any network of its link; use a gateway that the
    link can reach, or give the link an address in the gateway's network [unreached-gateway]
  files:
    worker/70-x.yaml: |
      machine:
        network:
          interfaces:
            - interface: eth1
              addresses: [10.3.0.5/24]
              routes:
                - { network: 10.9.0.0/16, gateway: 10.4.0.1 }
                - { network: 10.8.0.0/16, gateway: 10.3.0.1 }
- rule: address-twice
  stack: two-workers
  versions: fields
  line: >-
    patches/worker/70-x.yaml:4 (w2): 10.3.0.5 is also assigned to w1; give each node its own address, with
    otherLinks in the stack file or with a patch in node/ [address-twice]
  files:
    worker/70-x.yaml: |
      machine:
        network:
          interfaces:
            - { interface: eth1, addresses: [10.3.0.5/24] }
            - { interface: lo, addresses: [10.5.0.5/32] }
            - { interface: any0, dummy: true, addresses: [10.6.0.5/32] }
- rule: endpoint-elsewhere
  stack: behind-a-name
  warns: true
  line: >-
    patches/worker/70-x.yaml:5 (w1): maps the endpoint hostname k8s.example.net to the wrong address 192.168.1.50;
    remove the hostname, or map it to 192.168.1.120 [endpoint-elsewhere]
  files:
    worker/70-x.yaml: |
      machine:
        network:
          extraHostEntries:
            - { ip: 192.168.1.120, aliases: [k8s.example.net] }
            - { ip: 192.168.1.50, aliases: [nas.example.net, K8s.example.net] }
            - { ip: 192.168.1.51, aliases: [other.example.net] }
    controlplane/70-x.yaml: |
      machine: { network: { extraHostEntries: [{ ip: 127.0.0.1, aliases: [k8s.example.net] }] } }
- rule: endpoint-elsewhere
  stack: behind-a-name
  warns: true
  line: >-
    patches/worker/70-x.yaml:3 (w1): maps the endpoint hostname k8s.example.net to the wrong address 127.0.0.1;
    remove the hostname, or map it to 192.168.1.120 [endpoint-elsewhere]
  files:
    worker/70-x.yaml: |
      apiVersion: v1alpha1
      kind: StaticHostConfig
      name: 127.0.0.1
      hostnames: [k8s.example.net]
- rule: server-of-pods
  line: >-
    patches/all/70-x.yaml:10 (cp1, w1): 10.96.0.10 is in the service subnet 10.96.0.0/12, but the node needs a
    server before any pod runs; add a server outside the cluster [server-of-pods]
  files:
    all/70-x.yaml: |
      apiVersion: v1alpha1
      kind: ResolverConfig
      nameservers:
        - address: 10.96.0.10
        - address: 10.5.0.10
      ---
      apiVersion: v1alpha1
      kind: TimeSyncConfig
      ntp:
        servers: [10.96.0.10]
- rule: server-of-pods
  line: >-
    patches/worker/70-x.yaml:3 (w1): 10.244.0.10 is in the pod subnet 10.244.0.0/16, but the node needs a server
    before any pod runs; add a server outside the cluster [server-of-pods]
  files:
    worker/70-x.yaml: |
      apiVersion: v1alpha1
      kind: TimeSyncConfig
      ntp: { servers: [10.244.0.10] }
- rule: etcd-members
  line: >-
    patches/controlplane/70-x.yaml:4 (cp1): unsafe etcd argument force-new-cluster: every control plane node would
    leave the cluster at startup and form its own; remove it [etcd-members]
  files:
    controlplane/70-x.yaml: |
      apiVersion: v1alpha1
      kind: EtcdMemberConfig
      extraArgs:
        force-new-cluster: "true"
        unsafe-no-fsync: "false"
        quota-backend-bytes: "8589934592"
- rule: etcd-members
  line: >-
    patches/controlplane/70-x.yaml:4 (cp1): etcd will not start: election-timeout 1000 is too short for
    heartbeat-interval 500; set election-timeout to at least 2500 [etcd-members]
  files:
    controlplane/70-x.yaml: |
      apiVersion: v1alpha1
      kind: EtcdMemberConfig
      extraArgs:
        heartbeat-interval: "500"
- rule: authorization
  versions: fields
  line: >-
    patches/controlplane/70-x.yaml:4 (cp1): authorization-mode AlwaysAllow gives every client full access to the
    API server; remove it [authorization]
  files:
    controlplane/70-x.yaml: |
      cluster:
        apiServer:
          extraArgs:
            authorization-mode: Node,AlwaysAllow
- rule: topology-owned
  line: >-
    patches/all/70-x.yaml:4 (cp1, w1): KubeletConfig:config.clusterDomain is corp.example, but the stack file
    specifies cluster.local; remove it from the patch, or set network.dnsDomain in the stack file [topology-owned]
  files:
    all/70-x.yaml: |
      apiVersion: v1alpha1
      kind: KubeletConfig
      config:
        clusterDomain: corp.example
- rule: topology-owned
  line: >-
    patches/controlplane/70-x.yaml:4 (cp1): KubeAPIServerConfig:extraArgs.secure-port is 7443, but the stack file
    specifies 6443; remove it from the patch [topology-owned]
  files:
    controlplane/70-x.yaml: |
      apiVersion: v1alpha1
      kind: KubeAPIServerConfig
      extraArgs:
        secure-port: "7443"
- rule: cannot-be-merged
  versions: talos-1.11
  line: >-
    patches/worker/70-x.yaml (w1): machine.kubelet.foo is an unknown key; fix the patch
    [cannot-be-merged]
  files:
    worker/70-x.yaml: |
      [{"op": "add", "path": "/machine/kubelet/foo", "value": 1}]
- rule: too-large
  line: >-
    patches/all/70-x.yaml:9 (cp1, w1): the volumes need 45 GiB, but the system disk has 40 GiB; shrink the volumes
    or enlarge the disk [too-large]
  files:
    all/70-x.yaml: |
      apiVersion: v1alpha1
      kind: VolumeConfig
      name: EPHEMERAL
      provisioning: { minSize: 20GiB, maxSize: 20GiB }
      ---
      apiVersion: v1alpha1
      kind: UserVolumeConfig
      name: data
      provisioning: { minSize: 25GiB, diskSelector: { match: system_disk } }
      ---
      apiVersion: v1alpha1
      kind: UserVolumeConfig
      name: more
      provisioning: { minSize: 900GiB, diskSelector: { match: "!system_disk" } }
- rule: unknown-kind
  versions: talos-1.11
  line: >-
    patches/worker/70-x.yaml:2 (w1): RegistryMirrorConfig requires Talos 1.12, but the node runs v1.11.6; use
    machine.registries.mirrors.*.endpoints, or upgrade to Talos v1.12.0 or later [unknown-kind]
  files:
    worker/70-x.yaml: |
      apiVersion: v1alpha1
      kind: RegistryMirrorConfig
      name: ghcr.io
      endpoints: [{ url: "https://mirror.example.net" }]
- rule: secret-marker
  line: >-
    patches/worker/70-x.yaml:1 (w1): machine.env.LOGIN has the marker <secret login> instead of a secret; add
    secret("login") to secrets=[...] of the include(), or write {{ secret("login") }} in a .j2 file [secret-marker]
  files:
    worker/70-x.yaml: |
      machine: { env: { LOGIN: <secret login> } }
- rule: missing-secret
  line: >-
    patches/worker/70-x.yaml:1 (w1): the config has neither cluster.ca nor a KubeAPIServerCAConfig, so Kubernetes
    cannot run on the node; remove the deletion from the patch; if an import wrote it, import the cluster again
    [missing-secret]
  files:
    worker/70-x.yaml: |
      apiVersion: v1alpha1
      kind: KubeAPIServerCAConfig
      $patch: delete
- rule: custom-links
  stack: custom-links
  versions: fields
  line: >-
    machine configuration (w1): the node has customLinks, but no patch configures the gateway 192.168.1.1; use
    {{ facts.gateway | flow }} in the patch for its links, or remove customLinks [custom-links]
  files:
    worker/70-x.yaml: |
      machine: { network: { interfaces: [{ interface: eth0, addresses: [192.168.1.122/24] }] } }
- rule: patch-conflict
  warns: true
  line: >-
    patches/worker/70-x_BACKUP_1.yaml:3 (w1): KubeletConfig:config.maxPods has another value in
    patches/worker/70-x.yaml, and no number orders the two files; remove it here or at patches/worker/70-x.yaml:3, or
    start the names with different numbers [patch-conflict]
  files:
    worker/70-x.yaml: |
      apiVersion: v1alpha1
      kind: KubeletConfig
      config: {maxPods: 250}
    worker/70-x_BACKUP_1.yaml: |
      apiVersion: v1alpha1
      kind: KubeletConfig
      config: {maxPods: 50}
- rule: object-conflict
  warns: true
  line: >-
    patches/controlplane/71-x.yaml:4 (cp1): Namespace apps is defined twice, with different contents; only one of them
    takes effect; merge it with the one in patches/controlplane/70-x.yaml [object-conflict]
  files:
    controlplane/70-x.yaml: |
      apiVersion: v1alpha1
      kind: KubeInlineManifestConfig
      name: a
      manifest: "{apiVersion: v1, kind: Namespace, metadata: {name: apps, labels: {a: b}}}"
    controlplane/71-x.yaml: |
      apiVersion: v1alpha1
      kind: KubeInlineManifestConfig
      name: b
      manifest: "{apiVersion: v1, kind: Namespace, metadata: {name: apps}}"
