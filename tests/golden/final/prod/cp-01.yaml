version: v1alpha1
debug: false
persist: true
machine:
    type: controlplane
    token: <trustdinfo.token>
    ca:
        crt: <certs.os.crt>
        key: <certs.os.key>
    certSANs:
        - 10.10.1.11
    features:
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
    memory: 512Mi
---
apiVersion: v1alpha1
kind: HostnameConfig
auto: "off"
hostname: cp-01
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
    node-role.kubernetes.io/control-plane: ""
    node.kubernetes.io/exclude-from-external-load-balancers: ""
    topology.kubernetes.io/zone: dc1
taints:
    node-role.kubernetes.io/control-plane: NoSchedule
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
issuingCA:
    cert: <certs.k8s.crt>
    key: <certs.k8s.key>
---
apiVersion: v1alpha1
kind: KubePrismConfig
port: 7445
readinessCheck: true
---
apiVersion: v1alpha1
kind: KubeAggregatorCAConfig
issuingCA:
    cert: <certs.k8saggregator.crt>
    key: <certs.k8saggregator.key>
---
apiVersion: v1alpha1
kind: KubeAdmissionControlConfig
name: PodSecurity
configuration:
    apiVersion: pod-security.admission.config.k8s.io/v1alpha1
    defaults:
        audit: restricted
        audit-version: latest
        enforce: baseline
        enforce-version: latest
        warn: restricted
        warn-version: latest
    exemptions:
        namespaces:
            - kube-system
        runtimeClasses: []
        usernames: []
    kind: PodSecurityConfiguration
---
apiVersion: v1alpha1
kind: KubeAuditPolicyConfig
configuration:
    apiVersion: audit.k8s.io/v1
    kind: Policy
    rules:
        - level: Metadata
---
apiVersion: v1alpha1
kind: KubeAuthenticationConfig
configuration:
    anonymous:
        conditions:
            - path: /livez
            - path: /readyz
            - path: /healthz
        enabled: true
    jwt:
        - claimMappings:
            groups:
                claim: groups
                prefix: 'entra:'
            username:
                claim: oid
                prefix: 'entra:'
          issuer:
            audiences:
                - 0b8f6a52-93c4-4e0d-8d3a-7f21c5e6a9b4
            url: https://login.microsoftonline.com/6d1f2c1e-5b0a-4c57-9a43-0e7c2b9d4f10/v2.0
---
apiVersion: v1alpha1
kind: KubeAuthorizerConfig
name: node
type: Node
---
apiVersion: v1alpha1
kind: KubeAuthorizerConfig
name: rbac
type: RBAC
---
apiVersion: v1alpha1
kind: KubeEtcdEncryptionConfig
config:
    resources:
        - providers:
            - secretbox:
                keys:
                    - name: key2
                      secret: <secrets.secretboxencryptionsecret>
          resources:
            - secrets
---
apiVersion: v1alpha1
kind: KubeServiceAccountConfig
issuer:
    privateKey: <certs.k8sserviceaccount.key>
    issuerURL: https://k8s.prod.example.internal:6443
---
apiVersion: v1alpha1
kind: KubeAPIServerConfig
image: registry.k8s.io/kube-apiserver:v1.36.8
certExtraSANs:
    - k8s.prod.example.internal
    - 10.10.100.11
    - 10.10.100.12
---
apiVersion: v1alpha1
kind: KubeControllerManagerConfig
image: registry.k8s.io/kube-controller-manager:v1.36.8
---
apiVersion: v1alpha1
kind: KubeSchedulerConfig
image: registry.k8s.io/kube-scheduler:v1.36.8
config: {}
---
apiVersion: v1alpha1
kind: KubeProxyConfig
enabled: false
image: registry.k8s.io/kube-proxy:v1.36.8
config: {}
---
apiVersion: v1alpha1
kind: KubeCoreDNSConfig
enabled: true
---
apiVersion: v1alpha1
kind: EtcdCAConfig
issuingCA:
    cert: <certs.etcd.crt>
    key: <certs.etcd.key>
---
apiVersion: v1alpha1
kind: EtcdMemberConfig
advertisedSubnets:
    - 10.10.1.11/32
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
    - address: 10.10.1.11/24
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
kind: NetworkRuleConfig
name: trustd
portSelector:
    ports:
        - 50001
    protocol: tcp
ingress:
    - subnet: 10.10.1.0/24
    - subnet: 10.10.2.0/24
    - subnet: 10.10.3.0/24
---
apiVersion: v1alpha1
kind: NetworkRuleConfig
name: etcd
portSelector:
    ports:
        - 2379-2380
    protocol: tcp
ingress:
    - subnet: 10.10.1.11/32
    - subnet: 10.10.2.11/32
    - subnet: 10.10.3.11/32
---
apiVersion: v1alpha1
kind: NetworkRuleConfig
name: kubernetes-api
portSelector:
    ports:
        - 6443
    protocol: tcp
ingress:
    - subnet: 10.10.1.0/24
    - subnet: 10.10.2.0/24
    - subnet: 10.10.3.0/24
    - subnet: 10.244.0.0/16
    - subnet: 10.10.100.11/32
    - subnet: 10.10.100.12/32
    - subnet: 10.10.200.0/24
---
apiVersion: v1alpha1
kind: KubeExternalManifestConfig
name: kubelet-serving-cert-approver
url: https://raw.githubusercontent.com/alex1989hu/kubelet-serving-cert-approver/v0.12.1/deploy/standalone-install.yaml
---
apiVersion: v1alpha1
kind: KubeExternalManifestConfig
name: metrics-server
url: https://github.com/kubernetes-sigs/metrics-server/releases/download/v0.9.1/components.yaml
