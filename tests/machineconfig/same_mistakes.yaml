# Mistakes for test_same_mistakes.py, by the id of the check that reports them under contract v1.13.
# `fields` is the patch in v1alpha1 fields. `documents` is its other form, where `raise-contract` cannot write it or
# would repair the mistake; each item is a document without its apiVersion. `layer` is the patch's folder, by default
# controlplane. `stack` names a variant in stacks.py, `keys` changes it, and `before` is an earlier patch in fields.
# `moves` is a part that the raised cluster cannot keep: Talos rejects cluster.controlPlane beside a KubeClusterConfig.
# `stays` marks fields that every contract accepts, and that are not converted.
# `differs` names an entry of DIFFERENCES in the test, and `instead` is the verdict for the documents.

# The structure of a patch
key-twice:
  - fields: "machine: {kubelet: {extraArgs: {v: '1', v: '2'}}}"
    documents: ["kind: KubeletConfig, extraArgs: {v: '1', v: '2'}"]
unknown-key:
  - fields: "machine: {kubelet: {extraArg: {v: '1'}}}"
    documents: ["kind: KubeletConfig, extraArg: {v: '1'}"]
wrong-type:
  - fields: "machine: {kubelet: {registerWithFQDN: maybe}}"
patch-word:
  - fields: "machine: {nodeLabels: {a: {$patch: deleted}}}"
read-differently:
  - fields: "machine: {kubelet: {extraConfig: {kubeAPIQPS: 1.10}}}"
null-deletes-nothing:
  - fields: "machine: {nodeLabels: null}"
    documents: ["kind: KubeNodeConfig, labels: null"]
empty-unsets-nothing:
  - before: "machine: {sysctls: {vm.swappiness: '10'}}"
    fields: "machine: {sysctls: {vm.swappiness: ''}}"
list-doubles:
  - fields: "machine: {udev: {rules: ['KERNEL==\"a\"', 'KERNEL==\"a\"']}}"
free-list-doubles:
  - fields: "cluster: {apiServer: {admissionControl: [{name: PodSecurity, configuration: {exemptions: {namespaces: [kube-system]}}}]}}"
  - fields: "machine: {kubelet: {credentialProviderConfig: {providers: [{name: a}, {name: a}]}}}"
free-list-repeats:
  - fields: "machine: {kubelet: {extraConfig: {clusterDNS: [10.96.0.10, 10.96.0.10]}}}"
talos-refuses:
  - fields: "machine: {nodeLabels: {a/b/c: d}}"
ipvs-modules:
  - fields: "cluster: {proxy: {mode: ipvs}}"
    keys: {network__cni: flannel, network__kubeProxy: true}

# Links
interface-name:
  - fields: "machine: {network: {interfaces: [{interface: ens18, mtu: 9000}]}}"
interface-named-and-selected:
  - stack: one-interface
    fields: "machine: {network: {interfaces: [{deviceSelector: {driver: virtio_net}, addresses: [10.9.0.5/24]}]}}"
vlan-twice:
  - fields: "machine: {network: {interfaces: [{interface: eth1, vlans: [{vlanId: 5}, {vlanId: 5}]}]}}"
    documents: ["kind: VLANConfig, name: a, parent: eth1, vlanID: 5", "kind: VLANConfig, name: b, parent: eth1, vlanID: 5"]
interface-twice:
  - fields: "machine: {network: {interfaces: [{interface: eth1, mtu: 1400}, {interface: eth1, mtu: 9000}]}}"
    documents: ["kind: LinkConfig, name: eth1, mtu: 1400", "kind: LinkConfig, name: eth1, mtu: 9000"]
    differs: another check
    instead: [error document-twice]
address:
  - fields: "machine: {network: {interfaces: [{interface: eth1, cidr: 192.168.1.77/24}]}}"
dhcp-beside-address:
  - fields: "machine: {network: {interfaces: [{interface: eth0, dhcp: true}]}}"
  - keys: {platform__dhcp: true, node: {mac: "BC:24:11:00:00:01"}}
    fields: "machine: {network: {interfaces: [{interface: eth0, dhcp: false}]}}"
    documents: ["kind: DHCPv4Config, name: eth0, $patch: delete"]
    differs: another check
    instead: [error unapplied-network, warning no-address-guess]
vip:
  - layer: worker
    fields: "machine: {network: {interfaces: [{interface: eth0, vip: {ip: 192.168.1.120}}]}}"
vip-twice:
  - fields: "machine: {network: {interfaces: [{interface: eth1, vip: {ip: 192.168.1.120}}]}}"
own-link:
  - fields: "machine: {network: {interfaces: [{interface: eth0, addresses: [10.9.0.5/24]}]}}"
  - stack: bonded
    fields: "machine: {network: {interfaces: [{interface: bond0, bond: {mode: active-backup}}]}}"
  - stack: bonded
    fields: "machine: {network: {interfaces: [{deviceSelector: {busPath: '0000:18:00.1'}, addresses: [10.9.0.5/24]}]}}"
  - stack: bonded
    fields: "machine: {network: {interfaces: [{deviceSelector: {busPath: '0000:18:00.1'}, dhcp: true}]}}"
    documents: ["kind: DHCPv4Config, name: port1"]
vlan-mtu:
  - fields: "machine: {network: {interfaces: [{interface: eth1, vlans: [{vlanId: 5, mtu: 9000}]}]}}"
default-route-twice:
  - fields: "machine: {network: {interfaces: [{interface: eth1, addresses: [10.9.0.2/24], routes: [{gateway: 10.9.0.1}]}]}}"
link-name:
  - fields: "machine: {network: {interfaces: [{interface: storage-of-rack-7, dummy: true}]}}"
address-of-pods:
  - fields: "machine: {network: {interfaces: [{interface: eth1, addresses: [10.244.3.5/24]}]}}"
address-of-services:
  - fields: "machine: {network: {interfaces: [{interface: eth1, addresses: [10.96.3.5/24]}]}}"
address-twice:
  - layer: all
    fields: "machine: {network: {interfaces: [{interface: eth1, addresses: [10.3.0.5/24]}]}}"
unreached-gateway:
  - fields: "machine: {network: {interfaces: [{interface: eth1, addresses: [10.3.0.5/24], routes: [{network: 10.9.0.0/16, gateway: 10.4.0.1}]}]}}"
custom-links:
  - keys: {node: {customLinks: true}}
    fields: "machine: {network: {interfaces: [{interface: eth0, addresses: [192.168.1.121/24], vip: {ip: 192.168.1.120}}]}}"
no-address:
  - stack: without-interface
    fields: "machine: {network: {interfaces: [{deviceSelector: {physical: true}, mtu: 9000}]}}"
no-address-guess:
  - stack: without-interface
    fields: "machine: {network: {interfaces: [{interface: eth0, mtu: 9000}]}}"
    differs: default DHCP
    instead: [error no-address]
bus-path:
  - stack: bare-metal
    fields: "machine: {network: {interfaces: [{deviceSelector: {busPath: '0000:18:00.1/'}, mtu: 9000}]}}"
server-of-pods:
  - fields: "machine: {time: {servers: [10.96.0.10]}}"
  - keys: {network__nameservers: []}
    fields: "machine: {network: {nameservers: [10.96.0.10]}}"
endpoint-elsewhere:
  - stack: behind-a-name
    fields: "machine: {network: {extraHostEntries: [{ip: 192.168.1.50, aliases: [k8s.example.net]}]}}"
firewall-locks-out:
  - layer: all
    moves: api-server-documents
    keys: {firewall: {talosApi: 10.1.0.0/16}, endpoint: "https://192.168.1.120:7443"}
    fields: "cluster: {controlPlane: {localAPIServerPort: 7443}}"

# The values of the stack file
topology-owned:
  - fields: "cluster: {clusterName: other}"
  - fields: "cluster: {network: {podSubnets: [10.20.0.0/16]}}"
  - fields: "cluster: {proxy: {disabled: false}}"
  - fields: "cluster: {network: {cni: {name: flannel}}}"
  - fields: "cluster: {discovery: {enabled: false}}"
  - keys: {allowSchedulingOnControlPlanes: true}
    fields: "cluster: {allowSchedulingOnControlPlanes: false}"
  - fields: "machine: {kubelet: {image: 'ghcr.io/siderolabs/kubelet:v1.20.0'}}"
  - stack: talos-network
    fields: "cluster: {proxy: {extraArgs: {cluster-cidr: 10.0.0.0/8}}}"
    documents: ["kind: KubeProxyConfig, config: {clusterCIDR: 10.0.0.0/8}"]
  - fields: "machine: {install: {disk: /dev/vda}}"
  - fields: "machine: {install: {disk: /dev/disk/by-id/a}}"
  - fields: "machine: {install: {diskSelector: {type: ssd}}}"
  - stack: bare-metal
    layer: node/cp1
    fields: "machine: {install: {diskSelector: {serial: S2}}}"
  - keys: {network__proxy: {http: "http://proxy.example.net:3128"}}
    fields: "machine: {env: {http_proxy: 'http://other.example.net:3128'}}"
overwritten:
  - layer: all
    stack: talos-network
    fields: "cluster: {proxy: {disabled: true}}"
  - layer: all
    stack: talos-network
    fields: "cluster: {network: {cni: {name: none}}}"
    differs: takes effect
    instead: [error topology-owned]
  - layer: all
    fields: "cluster: {network: {cni: {name: flannel}}}"
installer:
  - fields: "machine: {install: {image: 'example.net/installer:v1.14.0'}}"
    documents: ["kind: UnattendedInstallConfig, installer: {image: 'example.net/installer:v1.14.0'}, provisioning: {diskSelector: {match: {{ facts.install_expression | flow }} }}"]
machine-secrets:
  - fields: "cluster: {id: aHVudGVyMg==}"
  - fields: "cluster: {serviceAccount: {key: \"{{ secret('a') }}\"}}"
    documents: ["kind: KubeServiceAccountConfig, issuer: {privateKey: \"{{ secret('a') }}\"}"]
  - fields: "cluster: {aggregatorCA: {$patch: delete}}"
    documents: ["kind: KubeAggregatorCAConfig, $patch: delete"]
    differs: another check
    instead: [error missing-secret]
api-certificate:
  - stack: behind-a-name
    fields: "cluster: {apiServer: {certSANs: {$patch: delete}}}"
api-port:
  - moves: api-server-documents
    fields: "cluster: {controlPlane: {localAPIServerPort: 443}}"
certificate-encoding:
  - fields: "cluster: {apiServer: {certSANs: [büro.example.net]}}"
certificate-name:
  - fields: "cluster: {apiServer: {certSANs: ['https://a']}}"
kubelet-subnets:
  - fields: "machine: {kubelet: {nodeIP: {validSubnets: ['!192.168.1.121/32']}}}"
unapplied-installer:
  - fields: "machine: {install: {image: {$patch: delete}}}"
    documents: ["kind: UnattendedInstallConfig, installer: {$patch: delete}, provisioning: {diskSelector: {match: {{ facts.install_expression | flow }} }}"]
unapplied-reboot-mode:
  - keys: {rollout__rebootMode: powercycle}
    fields: "machine: {sysctls: {kernel.kexec_load_disabled: '0'}}"
unapplied-network:
  - fields: "machine: {network: {interfaces: [{interface: eth0, $patch: delete}]}}"
    documents: ["kind: LinkConfig, name: eth0, $patch: delete"]
unapplied-other-links:
  - keys: {node: {otherLinks: {eth1: {mtu: 9000}}}}
    fields: "machine: {network: {interfaces: [{interface: eth1, mtu: 1400}]}}"
unapplied-dns:
  - fields: "machine: {network: {nameservers: {$patch: delete}}}"
    documents: ["kind: ResolverConfig, nameservers: {$patch: delete}"]
unapplied-time:
  - keys: {network__timeServers: [a.example.net]}
    fields: "machine: {time: {$patch: delete}}"
    documents: ["kind: TimeSyncConfig, $patch: delete"]
unapplied-proxy:
  - keys: {network__proxy: {http: "http://proxy.example.net:3128", noProxy: [.example.net]}}
    fields: "machine: {env: {no_proxy: localhost}}"
unapplied-registries:
  - stack: mirrored
    fields: "machine: {registries: {mirrors: {docker.io: {$patch: delete}}}}"
    documents: ["kind: RegistryMirrorConfig, name: docker.io, $patch: delete"]
unapplied-kubeprism:
  - fields: "machine: {features: {kubePrism: {enabled: false}}}"
unapplied-kubelet:
  - fields: "machine: {kubelet: {nodeIP: {$patch: delete}}}"
unapplied-role:
  - layer: worker
    stack: with-a-role
    fields: "machine: {nodeLabels: {example.net/db: 'no'}}"
unapplied-certificates:
  - keys: {remoteAccess__kubernetesUrl: "https://a.example.net:6443"}
    fields: "cluster: {apiServer: {certSANs: {$patch: delete}}}"
unapplied-manifests:
  - keys: {kubelet__servingCertificates: {approver: v0.10.0, metricsServer: v0.8.1}}
    fields: "cluster: {extraManifests: {$patch: delete}}"
    documents: ["kind: KubeExternalManifestConfig, name: metrics-server, $patch: delete"]

# Workers
worker-label:
  - layer: worker
    fields: "machine: {nodeLabels: {node-role.kubernetes.io/db: ''}}"
control-plane-only:
  - layer: worker
    fields: "cluster: {coreDNS: {disabled: true}}"
    documents: ["kind: KubeCoreDNSConfig, enabled: false"]
    differs: another check
    instead: [error talos-refuses]
  - layer: worker
    fields: "cluster: {inlineManifests: [{name: a, contents: '{apiVersion: v1, kind: Namespace, metadata: {name: a}}'}]}"
  - layer: worker
    fields: "cluster: {extraManifests: ['https://example.net/a.yaml']}"
  - layer: all
    fields: "cluster: {inlineManifests: [{name: a, contents: \"{{ secret('a') }}\"}]}"
    documents: ["kind: KubeInlineManifestConfig, name: a, manifest: \"{{ secret('a') }}\""]
  - layer: all
    fields: "cluster: {extraManifestHeaders: {Token: \"{{ secret('a') }}\"}}"
    documents: ["kind: KubeExternalManifestConfig, name: a, url: 'https://example.net/a', headers: {Token: \"{{ secret('a') }}\"}"]

# Components
kubelet-label:
  - fields: "machine: {kubelet: {extraArgs: {node-labels: node-role.kubernetes.io/a=b}}}"
kubelet-setting:
  - fields: "machine: {kubelet: {extraConfig: {maxpods: 200}}}"
registered-taint:
  - fields: "machine: {kubelet: {extraConfig: {registerWithTaints: [{key: a, effect: Never}]}}}"
own-argument:
  - fields: "cluster: {apiServer: {extraArgs: {tls-cert-file: /var/a}}}"
argument:
  - fields: "cluster: {scheduler: {extraArgs: {--v: '2'}}}"
unknown-argument:
  - fields: "cluster: {controllerManager: {extraArgs: {nope: a}}}"
  - stack: talos-network
    fields: "cluster: {network: {cni: {flannel: {extraArgs: [--nope]}}}}"
argument-conflict:
  - fields: "machine: {kubelet: {extraConfig: {shutdownGracePeriod: 0s}}}"
  - fields: "machine: {sysctls: {vm.overcommit_memory: '2'}}"
  - keys: {rollout__rebootMode: powercycle} # which adds a SysctlConfig
    fields: "machine: {sysctls: {vm.overcommit_memory: '2'}}"
    stays: true
overridden-argument:
  - fields: "cluster: {scheduler: {extraArgs: {kube-api-qps: '9'}}}"
authorization:
  - fields: "machine: {kubelet: {extraArgs: {authorization-mode: AlwaysAllow}}}"
health-probe:
  - fields: "cluster: {scheduler: {extraArgs: {secure-port: '10260'}}}"
node-mask:
  - fields: "cluster: {controllerManager: {extraArgs: {node-cidr-mask-size-ipv4: '15'}}}"
  - keys: {network__podSubnets: [10.244.0.0/25]}
    fields: "machine: {}"
pods-without-addresses:
  - fields: "machine: {kubelet: {extraConfig: {maxPods: 500}}}"
  - fields: "cluster: {controllerManager: {extraArgs: {node-cidr-mask-size-ipv4: '26'}}}"
    documents: ["kind: KubeNetworkConfig, nodeCIDRMaskSizeIPv4: 26"]
second-cni:
  - fields: "cluster: {extraManifests: ['https://example.net/calico.yaml']}"
    keys: {network__cni: flannel}
runtime-value:
  - fields: "cluster: {apiServer: {admissionControl: [{name: PodSecurity, configuration: {defaults: {enforce: strict}}}]}}"
  - fields: "cluster: {apiServer: {authorizationConfig: [{type: Webhook, name: a, webhook: {failurePolicy: Allow, connectionInfo: {type: InClusterConfig}}}]}}"
resource-quantity:
  - fields: "cluster: {apiServer: {resources: {requests: {memory: 2GB}}}}"
audit-policy:
  - fields: "cluster: {apiServer: {auditPolicy: {rules: [{level: None, user: [a]}]}}}"
unreached:
  - fields: "machine: {network: {kubespan: {enabled: true, filters: {endpoints: ['!10.0.0.0/8', 0.0.0.0/0]}}}}"
unseen-file:
  - fields: "cluster: {apiServer: {authorizationConfig: [{type: Webhook, name: a, webhook: {connectionInfo: {kubeConfigFile: /var/a}}}]}}"
talos-access-disabled:
  - stack: talos-access
    before: "machine: {features: {kubernetesTalosAPIAccess: {enabled: true}}}"
    fields: "machine: {features: {kubernetesTalosAPIAccess: {enabled: false}}}"
talos-access-namespaces:
  - stack: talos-access
    fields: "machine: {features: {kubernetesTalosAPIAccess: {enabled: true, allowedKubernetesNamespaces: [a]}}}"
talos-access-audit:
  - stack: talos-access
    fields: "cluster: {apiServer: {auditPolicy: {omitStages: [ResponseComplete], rules: [{level: Metadata}]}}}"
talos-access-identity:
  - keys: {talosAccess: {a: "os:reader"}}
    fields: "machine: {}"
talos-access-secret:
  - stack: talos-access
    fields: "cluster: {inlineManifests: [{name: a, contents: \"{{ secret('a') }}\"}]}"
    documents: ["kind: KubeInlineManifestConfig, name: a, manifest: \"{{ secret('a') }}\""]

# Manifests, pods, files and registries
manifest:
  - fields: "cluster: {inlineManifests: [{name: a, contents: 'kind: ['}]}"
secret-in-clear:
  - fields: "machine: {registries: {config: {r.example.net: {auth: {username: a, password: hunter2}}}}}"
  - fields: "cluster: {extraManifests: ['https://example.net/a'], extraManifestHeaders: {Authorization: Bearer hunter2}}"
    documents: ["kind: KubeExternalManifestConfig, name: a, url: 'https://example.net/a', headers: {Authorization: Bearer hunter2}"]
secret-marker:
  - fields: "machine: {sysctls: {a.b: <secret a>}}"
static-pod:
  - fields: "machine: {pods: [{metadata: {name: a}, spec: {containers: [{name: a}]}}]}"
static-pod-twice:
  - fields: "machine: {pods: [{metadata: {name: kube-scheduler, namespace: kube-system}, spec: {containers: [{name: a, image: a}]}}]}"
mount:
  - fields: "machine: {pods: [{metadata: {name: a}, spec: {containers: [{name: a, image: a}], volumes: [{hostPath: {path: /data}}]}}]}"
extension-waits:
  - keys: {images__default__extensions: [siderolabs/zfs]}
    fields: "machine: {kernel: {modules: [{name: dummy}]}}"
missing-extension:
  - fields: "machine: {kernel: {modules: [{name: drbd}]}}"
file-syntax:
  - fields: "machine: {files: [{path: /etc/cri/conf.d/20-customization.part, op: create, content: '[a'}]}"
    documents: ["kind: CRICustomizationConfig, name: a, content: '[a'"]
containerd-ignores:
  - fields: >-
      machine: {files: [{path: /etc/cri/conf.d/20-customization.part, op: create,
      content: 'plugins.cri.enable_cdi = true'}]}
    documents: ["kind: CRICustomizationConfig, name: a, content: 'plugins.cri.enable_cdi = true'"]
file-syntax-guess:
  - fields: "machine: {udev: {rules: ['KERNEL==sda']}}"
mirror-path:
  - fields: "machine: {registries: {mirrors: {ghcr.io: {endpoints: ['https://a.example.net'], overridePath: true}}}}"
mirror-path-v2:
  - fields: "machine: {registries: {mirrors: {ghcr.io: {endpoints: ['https://a.example.net/ghcr']}}}}"
mirror-path-twice:
  - fields: "machine: {registries: {mirrors: {ghcr.io: {endpoints: ['https://a.example.net/v2/ghcr']}}}}"
unused-credential:
  - stack: mirrored
    fields: "machine: {registries: {config: {docker.io: {tls: {insecureSkipVerify: true}}}}}"

# Disks
tpm-key:
  - fields: "machine: {systemDiskEncryption: {ephemeral: {provider: luks2, keys: [{slot: 0, tpm: {}}]}}}"
    documents: ["kind: VolumeConfig, name: EPHEMERAL, encryption: {provider: luks2, keys: [{slot: 0, tpm: {}}]}"]
kms-only:
  - fields: "machine: {systemDiskEncryption: {state: {provider: luks2, keys: [{slot: 0, kms: {endpoint: 'https://a.example.net'}}]}}}"
    documents: ["kind: VolumeConfig, name: STATE, encryption: {provider: luks2, keys: [{slot: 0, kms: {endpoint: 'https://a.example.net'}}]}"]
whole-disk:
  - fields: "machine: {disks: [{device: /dev/sda, partitions: [{mountpoint: /var/lib/a}]}]}"
    documents: ["kind: UserVolumeConfig, name: a, volumeType: disk, provisioning: {diskSelector: {match: 'disk.dev_path == \"/dev/sda\"'}}"]
    differs: another check
    instead: [error whole-disk]
disk-name:
  - fields: "machine: {disks: [{device: /dev/nvme1n1, partitions: [{mountpoint: /var/mnt/a}]}]}"
    documents: ["kind: UserVolumeConfig, name: a, provisioning: {minSize: 1GiB, diskSelector: {match: 'disk.dev_path == \"/dev/nvme1n1\"'}}"]
disk-twice:
  - layer: all
    fields: "machine: {disks: [{device: /dev/disk/by-id/wwn-0x1, partitions: [{mountpoint: /var/mnt/a}]}]}"
    documents: ["kind: UserVolumeConfig, name: a, provisioning: {minSize: 1GiB, diskSelector: {match: 'disk.wwid == \"naa.1\"'}}"]
unusable-address:
  - fields: "machine: {network: {interfaces: [{interface: eth7, addresses: [10.50.0.255/24]}]}}"
    documents: ["kind: LinkConfig, name: eth7, addresses: [{address: 10.50.0.255/24}]"]

# etcd
etcd-image:
  - fields: "cluster: {etcd: {image: 'registry.k8s.io/etcd:v3.5.21'}}"
etcd-members:
  - fields: "cluster: {etcd: {extraArgs: {force-new-cluster: 'true'}}}"
etcd-subnets:
  - fields: "cluster: {etcd: {listenSubnets: [10.77.0.0/24]}}"
etcd-second-network:
  - fields: "cluster: {etcd: {advertisedSubnets: [10.77.0.0/24]}}"
etcd-other-addresses:
  - fields: "cluster: {etcd: {advertisedSubnets: [0.0.0.0/0]}}"
unapplied-etcd:
  - fields: "cluster: {etcd: {advertisedSubnets: {$patch: delete}}}"
worker-etcd:
  - layer: worker
    fields: "cluster: {etcd: {extraArgs: {election-timeout: '2000'}}}"
