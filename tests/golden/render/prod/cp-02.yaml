---
# patches/all/10-hostname.yaml.j2
apiVersion: v1alpha1
kind: HostnameConfig
auto: "off"
hostname: "cp-02"
---
# patches/all/15-install.yaml.j2
apiVersion: v1alpha1
kind: UnattendedInstallConfig
installer:
  image: factory.talos.dev/metal-installer/449dd8083ffaba8d333da5dac4fe5e8bae56a31f10da23affcfbc8f696571d62:v1.15.0
provisioning:
  diskSelector: { match: "disk.bus_path == \"/pci0000:00/0000:00:17.0/ata1/host0/target0:0:0/0:0:0:0\"" }
---
# patches/all/21-links.yaml.j2
---
apiVersion: v1alpha1
kind: LinkAliasConfig
name: port0
selector: { match: "link.bus_path == \"0000:18:00.0\"" }
---
apiVersion: v1alpha1
kind: LinkAliasConfig
name: port1
selector: { match: "link.bus_path == \"0000:18:00.1\"" }
---
apiVersion: v1alpha1
kind: BondConfig
name: "bond0"
mtu: 9000
links: ["port0", "port1"]
bondMode: "802.3ad"
xmitHashPolicy: "layer3+4"
lacpRate: "fast"
miimon: 100
updelay: 0
downdelay: 0
---
apiVersion: v1alpha1
kind: VLANConfig
name: "bond0.110"
parent: "bond0"
vlanID: 110
mtu: 1500
addresses: [{"address": "10.10.2.11/24"}]
routes: [{"gateway": "10.10.2.1"}]
---
# patches/all/25-dns.yaml.j2
apiVersion: v1alpha1
kind: ResolverConfig
nameservers:
  - address: 10.10.2.2
  - address: 10.10.2.3
---
# patches/all/26-time.yaml.j2
apiVersion: v1alpha1
kind: TimeSyncConfig
ntp:
  servers: ["ntp1.dc2.example.internal", "ntp2.dc2.example.internal"]
---
# patches/all/27-proxy.yaml.j2
apiVersion: v1alpha1
kind: EnvironmentConfig
variables: {"http_proxy": "http://proxy.dc2.example.internal:3128", "https_proxy": "http://proxy.dc2.example.internal:3128", "no_proxy": "127.0.0.1,localhost,10.10.1.0/24,10.10.2.0/24,10.10.3.0/24,10.244.0.0/16,10.96.0.0/12,.svc,.cluster.local,k8s.prod.example.internal,.example.internal"}
---
# patches/all/28-registries.yaml.j2
---
apiVersion: v1alpha1
kind: RegistryMirrorConfig
name: "docker.io"
endpoints:
  - { url: "https://docker.registry.dc2.example.internal", overridePath: false }
---
apiVersion: v1alpha1
kind: RegistryMirrorConfig
name: "ghcr.io"
endpoints:
  - { url: "https://ghcr.registry.dc2.example.internal", overridePath: false }
---
apiVersion: v1alpha1
kind: RegistryMirrorConfig
name: "registry.k8s.io"
endpoints:
  - { url: "https://k8s.registry.dc2.example.internal", overridePath: false }
---
# patches/all/29-firewall.yaml.j2
apiVersion: v1alpha1
kind: NetworkDefaultActionConfig
ingress: block
---
apiVersion: v1alpha1
kind: NetworkRuleConfig
name: talos-api
portSelector: { ports: [50000], protocol: tcp }
ingress:
  - subnet: 10.10.1.0/24
  - subnet: 10.10.2.0/24
  - subnet: 10.10.3.0/24
  - subnet: 10.10.200.0/24
---
apiVersion: v1alpha1
kind: NetworkRuleConfig
name: kubelet
portSelector: { ports: [10250], protocol: tcp }
ingress:
  - subnet: 10.10.1.0/24
  - subnet: 10.10.2.0/24
  - subnet: 10.10.3.0/24
  - subnet: 10.244.0.0/16
  - subnet: 10.10.210.0/28
---
apiVersion: v1alpha1
kind: NetworkRuleConfig
name: pod-network-vxlan
portSelector: { ports: [8472], protocol: udp }
ingress:
  - subnet: 10.10.1.0/24
  - subnet: 10.10.2.0/24
  - subnet: 10.10.3.0/24
---
apiVersion: v1alpha1
kind: NetworkRuleConfig
name: pod-network-health
portSelector: { ports: [4240, 4244], protocol: tcp }
ingress:
  - subnet: 10.10.1.0/24
  - subnet: 10.10.2.0/24
  - subnet: 10.10.3.0/24
---
apiVersion: v1alpha1
kind: NetworkRuleConfig
name: cilium-hubble
portSelector: { ports: [4244], protocol: tcp }
ingress:
  - subnet: 10.244.0.0/16
---
apiVersion: v1alpha1
kind: NetworkRuleConfig
name: trustd
portSelector: { ports: [50001], protocol: tcp }
ingress:
  - subnet: 10.10.1.0/24
  - subnet: 10.10.2.0/24
  - subnet: 10.10.3.0/24
---
apiVersion: v1alpha1
kind: NetworkRuleConfig
name: etcd
portSelector: { ports: ["2379-2380"], protocol: tcp }
ingress:
  - subnet: 10.10.1.11/32
  - subnet: 10.10.2.11/32
  - subnet: 10.10.3.11/32
---
apiVersion: v1alpha1
kind: NetworkRuleConfig
name: kubernetes-api
portSelector: { ports: [6443], protocol: tcp }
ingress:
  - subnet: 10.10.1.0/24
  - subnet: 10.10.2.0/24
  - subnet: 10.10.3.0/24
  - subnet: 10.244.0.0/16
  - subnet: 10.10.100.11/32
  - subnet: 10.10.100.12/32
  - subnet: 10.10.200.0/24
---
# patches/all/30-cluster-network.yaml.j2
apiVersion: v1alpha1
kind: KubeNetworkConfig
dnsDomain: "cluster.local"
podSubnets: ["10.244.0.0/16"]
serviceSubnets: ["10.96.0.0/12"]
---
# patches/all/31-kubeprism.yaml.j2
apiVersion: v1alpha1
kind: KubePrismConfig
port: 7445
---
# patches/all/35-discovery.yaml.j2
apiVersion: v1alpha1
kind: DiscoveryServiceConfig
name: default
$patch: delete
---
# patches/all/40-kubelet.yaml.j2
apiVersion: v1alpha1
kind: KubeNodeConfig
nodeIP:
  validSubnets: ["10.10.1.0/24", "10.10.2.0/24", "10.10.3.0/24"]
---
apiVersion: v1alpha1
kind: KubeletConfig
extraArgs:
  rotate-server-certificates: "true"
---
# patches/all/42-zone.yaml.j2
apiVersion: v1alpha1
kind: KubeNodeConfig
labels:
  topology.kubernetes.io/zone: "dc2"
---
# patches/all/60-certificates.yaml.j2
machine:
  certSANs: ["10.10.2.11"]
---
# patches/controlplane/30-cluster-network.yaml.j2
apiVersion: v1alpha1
kind: KubeProxyConfig
enabled: false
---
apiVersion: v1alpha1
kind: KubeFlannelCNIConfig
$patch: delete
---
# patches/controlplane/41-serving-certificates.yaml.j2
apiVersion: v1alpha1
kind: KubeExternalManifestConfig
name: kubelet-serving-cert-approver
url: https://raw.githubusercontent.com/alex1989hu/kubelet-serving-cert-approver/v0.12.1/deploy/standalone-install.yaml
---
apiVersion: v1alpha1
kind: KubeExternalManifestConfig
name: metrics-server
url: https://github.com/kubernetes-sigs/metrics-server/releases/download/v0.9.1/components.yaml
---
# patches/controlplane/50-etcd.yaml.j2
apiVersion: v1alpha1
kind: EtcdMemberConfig
advertisedSubnets: ["10.10.2.11/32"]
---
# patches/controlplane/55-oidc.yaml.j2
apiVersion: v1alpha1
kind: KubeAuthenticationConfig
configuration: {"anonymous": {"enabled": true, "conditions": [{"path": "/livez"}, {"path": "/readyz"}, {"path": "/healthz"}]}, "jwt": [{"issuer": {"url": "https://login.microsoftonline.com/6d1f2c1e-5b0a-4c57-9a43-0e7c2b9d4f10/v2.0", "audiences": ["0b8f6a52-93c4-4e0d-8d3a-7f21c5e6a9b4"]}, "claimMappings": {"username": {"claim": "oid", "prefix": "entra:"}, "groups": {"claim": "groups", "prefix": "entra:"}}}]}
---
# patches/controlplane/60-certificates.yaml.j2
apiVersion: v1alpha1
kind: KubeAPIServerConfig
certExtraSANs: ["k8s.prod.example.internal", "10.10.100.11", "10.10.100.12"]
