version: v1alpha1
debug: false
persist: true
machine:
    type: worker
    token: <trustdinfo.token>
    ca:
        crt: <certs.os.crt>
        key: ""
    certSANs:
        - 10.10.1.25
    features:
        trustdCheckExtKeyUsage: true
        diskQuotaSupport: true
cluster:
    token: <secrets.bootstraptoken>
---
apiVersion: v1alpha1
kind: DiscoveryIdentityConfig
clusterID: <cluster.id>
clusterSecret: <cluster.secret>
---
apiVersion: v1alpha1
kind: UnattendedInstallConfig
installer:
    image: factory.talos.dev/metal-installer/449dd8083ffaba8d333da5dac4fe5e8bae56a31f10da23affcfbc8f696571d62:v1.15.0
provisioning:
    diskSelector:
        match: disk.bus_path == "/pci0000:00/0000:00:17.0/ata1/host0/target0:0:0/0:0:0:0"
    wipe: false
---
apiVersion: v1alpha1
kind: ResolverConfig
nameservers:
    - address: 10.10.1.2
    - address: 10.10.1.3
hostDNS:
    enabled: true
    forwardKubeDNSToHost: true
---
apiVersion: v1alpha1
kind: VolumeConfig
name: EPHEMERAL
mount:
    secure: true
---
apiVersion: v1alpha1
kind: FilesystemTrimConfig
interval: 168h0m0s
---
apiVersion: v1alpha1
kind: DiskSMARTConfig
interval: 30m0s
---
apiVersion: v1alpha1
kind: SecurityProfileConfig
workloadIsolation: true
---
apiVersion: v1alpha1
kind: WorkloadResourceConfig
reserved:
    memory: 384Mi
---
apiVersion: v1alpha1
kind: HostnameConfig
auto: "off"
hostname: worker-05
---
apiVersion: v1alpha1
kind: KubeClusterConfig
clusterName: prod
endpoint: https://k8s.prod.example.internal:6443
---
apiVersion: v1alpha1
kind: KubeNodeConfig
nodeIP:
    validSubnets:
        - 10.10.1.0/24
        - 10.10.2.0/24
        - 10.10.3.0/24
labels:
    topology.kubernetes.io/zone: dc1
---
apiVersion: v1alpha1
kind: KubeletConfig
image: ghcr.io/siderolabs/kubelet:v1.36.8
config: {}
extraArgs:
    rotate-server-certificates: "true"
defaultRuntimeSeccompProfileEnabled: true
---
apiVersion: v1alpha1
kind: KubeNetworkConfig
dnsDomain: cluster.local
podSubnets:
    - 10.244.0.0/16
serviceSubnets:
    - 10.96.0.0/12
---
apiVersion: v1alpha1
kind: KubeAPIServerCAConfig
acceptedCAs:
    - <certs.k8s.crt>
---
apiVersion: v1alpha1
kind: KubePrismConfig
port: 7445
readinessCheck: true
---
apiVersion: v1alpha1
kind: LinkAliasConfig
name: port0
selector:
    match: link.bus_path == "0000:18:00.0"
---
apiVersion: v1alpha1
kind: LinkAliasConfig
name: port1
selector:
    match: link.bus_path == "0000:18:00.1"
---
apiVersion: v1alpha1
kind: BondConfig
name: bond0
links:
    - port0
    - port1
bondMode: 802.3ad
miimon: 100
updelay: 0
downdelay: 0
xmitHashPolicy: layer3+4
lacpRate: fast
mtu: 9000
---
apiVersion: v1alpha1
kind: VLANConfig
name: bond0.110
vlanID: 110
parent: bond0
mtu: 1500
addresses:
    - address: 10.10.1.25/24
routes:
    - gateway: 10.10.1.1
---
apiVersion: v1alpha1
kind: TimeSyncConfig
ntp:
    servers:
        - ntp1.dc1.example.internal
        - ntp2.dc1.example.internal
---
apiVersion: v1alpha1
kind: EnvironmentConfig
variables:
    http_proxy: http://proxy.dc1.example.internal:3128
    https_proxy: http://proxy.dc1.example.internal:3128
    no_proxy: 127.0.0.1,localhost,10.10.1.0/24,10.10.2.0/24,10.10.3.0/24,10.244.0.0/16,10.96.0.0/12,.svc,.cluster.local,k8s.prod.example.internal,.example.internal
---
apiVersion: v1alpha1
kind: RegistryMirrorConfig
name: docker.io
endpoints:
    - url: https://docker.registry.dc1.example.internal
      overridePath: false
---
apiVersion: v1alpha1
kind: RegistryMirrorConfig
name: ghcr.io
endpoints:
    - url: https://ghcr.registry.dc1.example.internal
      overridePath: false
---
apiVersion: v1alpha1
kind: RegistryMirrorConfig
name: registry.k8s.io
endpoints:
    - url: https://k8s.registry.dc1.example.internal
      overridePath: false
---
apiVersion: v1alpha1
kind: NetworkDefaultActionConfig
ingress: block
---
apiVersion: v1alpha1
kind: NetworkRuleConfig
name: talos-api
portSelector:
    ports:
        - 50000
    protocol: tcp
ingress:
    - subnet: 10.10.1.0/24
    - subnet: 10.10.2.0/24
    - subnet: 10.10.3.0/24
    - subnet: 10.10.200.0/24
---
apiVersion: v1alpha1
kind: NetworkRuleConfig
name: kubelet
portSelector:
    ports:
        - 10250
    protocol: tcp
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
portSelector:
    ports:
        - 8472
    protocol: udp
ingress:
    - subnet: 10.10.1.0/24
    - subnet: 10.10.2.0/24
    - subnet: 10.10.3.0/24
---
apiVersion: v1alpha1
kind: NetworkRuleConfig
name: pod-network-health
portSelector:
    ports:
        - 4240
        - 4244
    protocol: tcp
ingress:
    - subnet: 10.10.1.0/24
    - subnet: 10.10.2.0/24
    - subnet: 10.10.3.0/24
---
apiVersion: v1alpha1
kind: NetworkRuleConfig
name: cilium-hubble
portSelector:
    ports:
        - 4244
    protocol: tcp
ingress:
    - subnet: 10.244.0.0/16
---
apiVersion: v1alpha1
kind: UserVolumeConfig
name: local
provisioning:
    diskSelector:
        match: disk.bus_path == "/pci0000:c0/0000:c0:01.1/0000:c1:00.0/nvme" && !system_disk
    grow: true
    minSize: 500GiB
filesystem:
    type: xfs
