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
        - 172.16.20.21
        - 203.0.113.10
    features:
        trustdCheckExtKeyUsage: true
        diskQuotaSupport: true
cluster:
    token: <secrets.bootstraptoken>
    externalCloudProvider:
        enabled: true
---
apiVersion: v1alpha1
kind: DiscoveryIdentityConfig
clusterID: <cluster.id>
clusterSecret: <cluster.secret>
---
apiVersion: v1alpha1
kind: UnattendedInstallConfig
installer:
    image: factory.talos.dev/nocloud-installer/bc9d9abefb95508722f49374f968a9d82cc186057a71ea9345d168a7672a5a9a:v1.15.0
provisioning:
    diskSelector:
        match: disk.dev_path == "/dev/sda"
    wipe: false
---
apiVersion: v1alpha1
kind: ResolverConfig
hostDNS:
    enabled: true
    forwardKubeDNSToHost: true
---
apiVersion: v1alpha1
kind: VolumeConfig
name: EPHEMERAL
provisioning:
    diskSelector:
        match: disk.size > 99u * GB && disk.size <= 100u * GB && !system_disk
    grow: true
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
hostname: staging-system-01
---
apiVersion: v1alpha1
kind: KubeClusterConfig
clusterName: staging
endpoint: https://172.16.20.5:6443
---
apiVersion: v1alpha1
kind: KubeNodeConfig
nodeIP:
    validSubnets:
        - 172.16.20.0/24
labels:
    talos-stacks/role: system
taints:
    CriticalAddonsOnly: true:NoSchedule
---
apiVersion: v1alpha1
kind: KubeletConfig
image: ghcr.io/siderolabs/kubelet:v1.36.8
config: {}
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
kind: LinkConfig
name: eth1
---
apiVersion: v1alpha1
kind: DHCPv4Config
name: eth1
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
    - subnet: 172.16.20.0/24
    - subnet: 198.51.100.7/32
---
apiVersion: v1alpha1
kind: NetworkRuleConfig
name: kubelet
portSelector:
    ports:
        - 10250
    protocol: tcp
ingress:
    - subnet: 172.16.20.0/24
    - subnet: 10.244.0.0/16
---
apiVersion: v1alpha1
kind: NetworkRuleConfig
name: pod-network-vxlan
portSelector:
    ports:
        - 4789
    protocol: udp
ingress:
    - subnet: 172.16.20.0/24
---
apiVersion: v1alpha1
kind: NetworkRuleConfig
name: workload-load-balancers-tcp
portSelector:
    ports:
        - 30000-32767
    protocol: tcp
ingress:
    - subnet: 172.16.20.0/24
    - subnet: 10.244.0.0/16
---
apiVersion: v1alpha1
kind: SysctlConfig
params:
    user.max_user_namespaces: "11255"
