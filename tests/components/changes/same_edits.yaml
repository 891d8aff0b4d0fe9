# Edits of a deployed cluster. Each must have the same verdict in every form of the config.
#
# A patch is written in v1alpha1 fields, and converted as `raise-contract` does it. `after` is the new patch, and
# `before` the old one if there is any. `documents` has both again, for an edit that the converter leaves to the user.
# A patch goes to the control plane nodes, unless `for` names another folder. `stack` and `stack before` change the
# stack file. `expect` lists the impacts on the first node that changes, so that all forms cannot be wrong together.
# `pods` is a part of the one warning about pods. An edit without that key must be harmless to them.

# The stack file
pod subnets: {stack: {network.podSubnets: [10.200.0.0/16]}, expect: [IDENTITY], rejected: true}
service subnets: {stack: {network.serviceSubnets: [10.112.0.0/12]}, expect: [IDENTITY], rejected: true}
DNS domain: {stack: {network.dnsDomain: other.local}, expect: [IDENTITY], rejected: true}
cluster name: {stack: {name: other}, expect: [IDENTITY]}
endpoint: {stack: {endpoint: "https://api.example.net:6443"}, rejected: true}
Talos patch release: {stack: {versions.talos: NEXT_TALOS_PATCH}, expect: [UPGRADE]}
Kubernetes patch release: {stack: {versions.kubernetes: NEXT_KUBERNETES_PATCH}, expect: [MANIFESTS, SERVICE]}
extension: {stack: {images.default.extensions: [siderolabs/zfs]}, expect: [UPGRADE]}
nameservers: {stack before: {network.nameservers: [10.9.0.2]}, stack: {network.nameservers: [10.9.0.3]}, expect: [LIVE]}
time servers: {stack: {network.timeServers: [time.example.net]}, expect: [SERVICE]}
proxy: {stack: {network.proxy: {https: "http://proxy.example.net:3128"}}, expect: [REBOOT]}
registry mirror: {stack: {network.registryMirrors: {ghcr.io: ["https://mirror.example.net"]}}, expect: [LIVE]}
no CNI: {stack: {network.cni: none}, expect: [MANIFESTS], rejected: true}
Flannel: {stack before: {network.cni: none}, expect: [MANIFESTS], rejected: true}
no kube-proxy: {stack before: {network.cni: none, network.kubeProxy: true}, stack: {network.cni: none, network.kubeProxy: false}, expect: [MANIFESTS], rejected: true}
no discovery: {stack: {network.discovery: false}, expect: [LIVE]}
gateway: {stack: {network.gateway: 10.9.0.254}, expect: [LIVE]}
VIP: {stack before: {endpoint: "https://api.example.net:6443"}, stack: {endpoint: "https://api.example.net:6443", network.vip: 10.9.0.6}}
certificate names: {stack: {apiServer.certSANs: [api.example.net]}}
single sign-on: {stack: {apiServer.oidc: {issuer: "https://login.example.net", clientId: kubernetes}}, expect: [SERVICE]}
encryption at rest: {stack before: {apiServer.encryption: reads}, stack: {apiServer.encryption: writes}, expect: [SERVICE]}
no encryption at rest: {stack before: {apiServer.encryption: reads}, stack: {apiServer.encryption: none}, rejected: true}
scheduling on control planes: {stack: {allowSchedulingOnControlPlanes: true}, expect: [LIVE, SERVICE]}
firewall: {stack: {firewall: {talosApi: [10.8.0.0/24], kubernetesApi: [10.8.0.0/24]}}, expect: [LIVE], pods: blocks every port}
Talos API access: {stack: {talosAccess: {on-call: "os:operator"}}}
serving certificates: {stack: {kubelet.servingCertificates: {approver: v0.10.0, metricsServer: v0.9.1}}, expect: [MANIFESTS, SERVICE]}
power cycle: {stack: {rollout.rebootMode: powercycle}, expect: [LIVE]}
no power cycle: {stack before: {rollout.rebootMode: powercycle}, expect: [REBOOT]}
install disk by serial: {stack: {nodes.0.installDisk: {serial: S9}}, expect: [REINSTALL]}
install disk by path: {stack before: {nodes.0.installDisk: /dev/disk/by-id/a}, stack: {nodes.0.installDisk: /dev/disk/by-id/b}, expect: [REINSTALL]}
disk encryption: {stack: {nodes.1.diskEncryption: {nodeID: true}}, expect: [REINSTALL], rejected: true}
node label:
  stack before: {nodes.1.role: gpu, roles.gpu: {}}
  stack: {nodes.1.role: gpu, roles.gpu.labels: {example.net/a: b}}
  expect: [LIVE]
control plane taint: {after: "machine: {nodeTaints: {example.net/a: 'b:NoSchedule'}}", expect: [SERVICE]}
worker taint: {for: worker, after: "machine: {nodeTaints: {example.net/a: 'b:NoSchedule'}}", expect: [SERVICE], pods: cannot return after a drain}
taint of a role:
  stack before: {nodes.1.role: gpu, roles.gpu: {}}
  stack: {nodes.1.role: gpu, roles.gpu.taints: {example.net/a: "b:NoSchedule"}}
  pods: cannot return after a drain

# The control plane
API server flag: {after: "cluster: {apiServer: {extraArgs: {v: '3'}}}", expect: [SERVICE]}
API server environment: {after: "cluster: {apiServer: {env: {A: CANARY}}}", expect: [SERVICE]}
API server resources: {after: "cluster: {apiServer: {resources: {requests: {cpu: 1}}}}", expect: [SERVICE]}
API server port: {after: "cluster: {controlPlane: {localAPIServerPort: 7443}}", expect: [SERVICE]}
audit policy:
  after: "cluster: {apiServer: {auditPolicy: {apiVersion: audit.k8s.io/v1, kind: Policy, rules: [{level: None}]}}}"
  expect: [SERVICE]
admission plugin: {after: "cluster: {apiServer: {admissionControl: [{name: A, configuration: {a: CANARY}}]}}", expect: [SERVICE]}
order of admission plugins:
  before: "cluster: {apiServer: {admissionControl: [{name: A, configuration: {a: b}}, {name: B, configuration: {a: b}}]}}"
  after: "cluster: {apiServer: {admissionControl: [{name: B, configuration: {a: b}}, {name: A, configuration: {a: b}}]}}"
  expect: [SERVICE]
authorizer: {after: "cluster: {apiServer: {authorizationConfig: [{name: a, type: Webhook, webhook: {timeout: 3s}}]}}", expect: [SERVICE]}
order of authorizers:
  before: "cluster: {apiServer: {authorizationConfig: [{name: a, type: Webhook, webhook: {timeout: 3s}}, {name: b, type: Webhook, webhook: {timeout: 3s}}]}}"
  after: "cluster: {apiServer: {authorizationConfig: [{name: b, type: Webhook, webhook: {timeout: 3s}}, {name: a, type: Webhook, webhook: {timeout: 3s}}]}}"
  expect: [SERVICE]
token audience:
  after: "cluster: {apiServer: {extraArgs: {api-audiences: 'https://10.9.0.5:6443,vault'}}}"
  documents: {after: "kind: KubeServiceAccountConfig\naccepted: {audiences: ['https://10.9.0.5:6443', vault]}"}
  expect: [SERVICE]
token issuer:
  after: "cluster: {apiServer: {extraArgs: {service-account-issuer: 'https://tokens.example.net'}}}"
  documents: {after: "kind: KubeServiceAccountConfig\nissuer: {issuerURL: 'https://tokens.example.net'}"}
  expect: [SERVICE]
  rejected: true
node CIDR mask:
  after: "cluster: {controllerManager: {extraArgs: {node-cidr-mask-size-ipv4: '25'}}}"
  documents: {after: "kind: KubeNetworkConfig\nnodeCIDRMaskSizeIPv4: 25"}
  expect: [SERVICE]
controller manager flag: {after: "cluster: {controllerManager: {extraArgs: {v: '3'}}}", expect: [SERVICE]}
no controller manager: {after: "machine: {controlPlane: {controllerManager: {disabled: true}}}", expect: [SERVICE], pods: no pod is replaced}
scheduler config: {after: "cluster: {scheduler: {config: {parallelism: 4}}}", expect: [SERVICE]}
no scheduler: {after: "machine: {controlPlane: {scheduler: {disabled: true}}}", expect: [SERVICE], pods: stay Pending}
etcd flag: {after: "cluster: {etcd: {extraArgs: {election-timeout: '2000'}}}", expect: [ETCD_RESTART]}
etcd image: {after: "cluster: {etcd: {image: 'mirror.example.net/etcd:v3.7.5'}}", expect: [ETCD_RESTART]}
etcd listen subnets: {after: "cluster: {etcd: {listenSubnets: [10.9.0.11/32]}}", expect: [ETCD_RESTART]}
external cloud provider: {after: "cluster: {externalCloudProvider: {enabled: true}}", expect: [SERVICE]}
KubePrism port: {for: all, after: "machine: {features: {kubePrism: {port: 7446}}}", expect: [SERVICE], pods: another port}
no KubePrism: {for: all, after: "machine: {features: {kubePrism: {enabled: false}}}", expect: [SERVICE], pods: is turned off}
Talos API for pods:
  after: "machine: {features: {kubernetesTalosAPIAccess: {enabled: true, allowedRoles: ['os:reader'], allowedKubernetesNamespaces: [a]}}}"
  expect: [LIVE]

# Manifests
inline manifest: {after: "cluster: {inlineManifests: [{name: a, contents: CANARY}]}", expect: [MANIFESTS]}
external manifest: {after: "cluster: {extraManifests: ['https://example.net/a.yaml']}", expect: [MANIFESTS]}
headers of an external manifest:
  before: "cluster: {extraManifests: ['https://example.net/a.yaml']}"
  after: "cluster: {extraManifests: ['https://example.net/a.yaml'], extraManifestHeaders: {X-Token: CANARY}}"
  documents:
    before: "kind: KubeExternalManifestConfig\nname: a\nurl: https://example.net/a.yaml"
    after: "kind: KubeExternalManifestConfig\nname: a\nurl: https://example.net/a.yaml\nheaders: {X-Token: CANARY}"
  expect: [MANIFESTS]
no CoreDNS: {after: "cluster: {coreDNS: {disabled: true}}", expect: [MANIFESTS], pods: turns CoreDNS off}
CoreDNS image: {after: "cluster: {coreDNS: {image: 'example.net/coredns:v1'}}", expect: [MANIFESTS]}
kube-proxy mode: {after: "cluster: {proxy: {mode: ipvs}}", expect: [MANIFESTS]}
Flannel flag: {after: "cluster: {network: {cni: {name: flannel, flannel: {extraArgs: [--iface=eth0]}}}}", expect: [MANIFESTS]}

# The kubelet and the Node
kubelet flag: {for: all, after: "machine: {kubelet: {extraArgs: {v: '3'}}}", expect: [SERVICE]}
kubelet config: {for: all, after: "machine: {kubelet: {extraConfig: {maxPods: 200}}}", expect: [SERVICE]}
registered taints:
  for: worker
  after: "machine: {kubelet: {extraConfig: {registerWithTaints: [{key: a, effect: NoSchedule}]}}}"
  expect: [SERVICE]
  pods: cannot return after a drain
cluster DNS: {for: all, after: "machine: {kubelet: {clusterDNS: [10.96.0.11]}}", expect: [SERVICE], pods: running pods keep the old one}
node IP: {for: all, after: "machine: {kubelet: {nodeIP: {validSubnets: ['!10.9.0.99/32']}}}", expect: [SERVICE]}
registration with the FQDN: {for: all, after: "machine: {kubelet: {registerWithFQDN: true}}", expect: [SERVICE]}
credential provider: {for: all, after: "machine: {kubelet: {credentialProviderConfig: {providers: [{name: a}]}}}", expect: [SERVICE]}
annotation: {for: all, after: "machine: {nodeAnnotations: {a: CANARY}}", expect: [LIVE]}
static pod: {for: all, after: "machine: {pods: [{metadata: {name: a}, spec: {containers: [{name: a, env: [{name: A, value: CANARY}]}]}}]}", expect: [LIVE]}

# The host
wipe:
  for: all
  after: "machine: {install: {wipe: true}}"
  documents: {after: "kind: UnattendedInstallConfig\nprovisioning: {wipe: true, diskSelector: {match: {{ facts.install_expression | flow }} }}"}
  expect: [REINSTALL]
sysctl: {for: all, after: "machine: {sysctls: {vm.swappiness: '1'}}", expect: [LIVE]}
sysfs: {for: all, after: "machine: {sysfs: {kernel.mm.ksm.run: '1'}}", expect: [LIVE]}
environment: {for: all, after: "machine: {env: {GRPC_GO_LOG_SEVERITY_LEVEL: CANARY}}", expect: [REBOOT]}
new kernel module: {for: all, after: "machine: {kernel: {modules: [{name: zfs}]}}", expect: [LIVE]}
removed kernel module: {for: all, before: "machine: {kernel: {modules: [{name: zfs}]}}", expect: [REBOOT]}
parameters of a kernel module:
  for: all
  before: "machine: {kernel: {modules: [{name: zfs}]}}"
  after: "machine: {kernel: {modules: [{name: zfs, parameters: [a=b]}]}}"
  expect: [REBOOT]
udev rule: {for: all, after: "machine: {udev: {rules: [CANARY]}}", expect: [LIVE]}
runtime spec: {for: all, after: "machine: {baseRuntimeSpecOverrides: {process: {rlimits: []}}}", expect: [SERVICE]}
registry password: {for: all, after: "machine: {registries: {config: {r.example.net: {auth: {username: a, password: CANARY}}}}}", expect: [SERVICE]}
registry user: {for: all, after: "machine: {registries: {config: {r.example.net: {auth: {username: CANARY, password: a}}}}}", expect: [SERVICE]}
registry TLS: {for: all, after: "machine: {registries: {config: {r.example.net: {tls: {insecureSkipVerify: true}}}}}", expect: [LIVE]}
image cache: {for: all, after: "machine: {features: {imageCache: {localEnabled: true}}}", expect: [LIVE]}
host DNS: {for: all, after: "machine: {features: {hostDNS: {enabled: true, resolveMemberNames: true}}}", expect: [LIVE]}
search domains: {for: all, after: "machine: {network: {searchDomains: [example.net]}}", expect: [LIVE]}
static host: {for: all, after: "machine: {network: {extraHostEntries: [{ip: 10.9.0.9, aliases: [a]}]}}", expect: [LIVE]}
KubeSpan: {for: all, after: "machine: {network: {kubespan: {enabled: true}}}", expect: [LIVE], pods: changes the MTU}
second link: {for: all, after: "machine: {network: {interfaces: [{interface: eth1, mtu: 9000}]}}", expect: [LIVE]}
key of an encrypted partition:
  for: all
  before: "machine: {systemDiskEncryption: {state: {provider: luks2, keys: [{slot: 0, nodeID: {}}]}}}"
  after: "machine: {systemDiskEncryption: {state: {provider: luks2, keys: [{slot: 0, nodeID: {}}, {slot: 1, tpm: {}}]}}}"
  documents:
    before: "kind: VolumeConfig\nname: STATE\nencryption: {provider: luks2, keys: [{slot: 0, nodeID: {}}]}"
    after: "kind: VolumeConfig\nname: STATE\nencryption: {provider: luks2, keys: [{slot: 0, nodeID: {}}, {slot: 1, tpm: {}}]}"
  expect: [REBOOT]
encryption of a partition:
  for: all
  after: "machine: {systemDiskEncryption: {state: {provider: luks2, keys: [{slot: 0, nodeID: {}}]}}}"
  documents: {after: "kind: VolumeConfig\nname: STATE\nencryption: {provider: luks2, keys: [{slot: 0, nodeID: {}}]}"}
  expect: [REINSTALL]
  rejected: true

# Changes that hurt pods, and their harmless opposites
evicting taint: {after: "machine: {nodeTaints: {a: NoExecute}}", pods: evicted immediately}
evicting taint of a worker: {for: worker, after: "machine: {nodeTaints: {a: 'b:NoExecute'}}", pods: evicted immediately}
removed taint: {before: "machine: {nodeTaints: {a: NoExecute}}"}
taint of a control plane that runs pods:
  stack before: {allowSchedulingOnControlPlanes: true}
  stack: {allowSchedulingOnControlPlanes: true}
  after: "machine: {nodeTaints: {a: 'b:NoSchedule'}}"
  pods: cannot return after a drain
no scheduling on control planes: {stack before: {allowSchedulingOnControlPlanes: true}}
removed label:
  stack before: {nodes.1.role: gpu, roles.gpu.labels: {example.net/a: b}}
  stack: {nodes.1.role: gpu, roles.gpu: {}}
  pods: is removed, so DaemonSets
changed label: {for: all, before: "machine: {nodeLabels: {a: b}}", after: "machine: {nodeLabels: {a: c}}", pods: "changes, so DaemonSets"}
removed static pod: {for: all, before: "machine: {pods: [{metadata: {name: a}, spec: {containers: [{name: a}]}}]}", pods: static pod}
removed seccomp profile: {for: all, before: "machine: {seccompProfiles: [{name: a, value: {defaultAction: SCMP_ACT_LOG}}]}", pods: profile}
removed registry password: {for: all, before: "machine: {registries: {config: {r.example.net: {auth: {username: a, password: b}}}}}", pods: whose image}
removed credential provider: {for: all, before: "machine: {kubelet: {credentialProviderConfig: {providers: [{name: a}]}}}", pods: whose image}
removed registry mirror: {stack before: {network.registryMirrors: {ghcr.io: ["https://mirror.example.net"]}}}
fewer pods: {for: all, after: "machine: {kubelet: {extraConfig: {maxPods: 50}}}", pods: no longer fit}
second cluster DNS: {for: all, before: "machine: {kubelet: {clusterDNS: [10.96.0.10]}}", after: "machine: {kubelet: {clusterDNS: [10.96.0.10, 10.96.0.11]}}"}
no host DNS for CoreDNS: {for: all, after: "machine: {features: {hostDNS: {enabled: true, forwardKubeDNSToHost: false}}}", pods: no longer serves CoreDNS}
no KubeSpan: {for: all, before: "machine: {network: {kubespan: {enabled: true}}}", pods: only KubeSpan connects}
network policies: {after: "cluster: {network: {cni: {name: flannel, flannel: {kubeNetworkPoliciesEnabled: true}}}}", pods: NetworkPolicies}
stricter Pod Security:
  after: "cluster: {apiServer: {admissionControl: [{name: PodSecurity, configuration: {defaults: {enforce: restricted}}}]}}"
  pods: stricter Pod Security level
looser Pod Security: {after: "cluster: {apiServer: {admissionControl: [{name: PodSecurity, configuration: {defaults: {enforce: privileged}}}]}}"}
end of an exemption:
  before: "cluster: {apiServer: {admissionControl: [{name: PodSecurity, configuration: {exemptions: {namespaces: [a]}}}]}}"
  pods: ends an exemption
stricter Namespace:
  before: "cluster: {inlineManifests: [{name: a, contents: '{kind: Namespace, metadata: {name: a, labels: {pod-security.kubernetes.io/enforce: privileged}}}'}]}"
  after: "cluster: {inlineManifests: [{name: a, contents: '{kind: Namespace, metadata: {name: a}}'}]}"
  pods: gives a Namespace
closed port of a workload:
  stack before: {firewall: {talosApi: [10.8.0.0/24], kubernetesApi: [10.8.0.0/24], workloads: {web: {tcp: [80, 443]}}}}
  stack: {firewall: {talosApi: [10.8.0.0/24], kubernetesApi: [10.8.0.0/24], workloads: {web: {tcp: [443]}}}}
  pods: no longer lets some clients
other operators and a renamed workload:
  stack before: {firewall: {talosApi: [10.8.0.0/24], kubernetesApi: [10.8.0.0/24], workloads: {web: {tcp: [80]}}}}
  stack: {firewall: {talosApi: [10.7.0.0/24], kubernetesApi: [10.7.0.0/24], workloads: {www: {tcp: [80, 443]}}}}
no firewall: {stack before: {firewall: {talosApi: [10.8.0.0/24], kubernetesApi: [10.8.0.0/24]}}}
