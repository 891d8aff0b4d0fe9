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
        - 192.168.1.122
    features:
        trustdCheckExtKeyUsage: true
        diskQuotaSupport: true
cluster:
    token: <secrets.bootstraptoken>
---
apiVersion: v1alpha1
kind: DiscoveryServiceConfig
name: default
endpoint: https://discovery.talos.dev/
---
apiVersion: v1alpha1
kind: DiscoveryIdentityConfig
clusterID: <cluster.id>
clusterSecret: <cluster.secret>
---
apiVersion: v1alpha1
kind: UnattendedInstallConfig
installer:
    image: factory.talos.dev/nocloud-installer/ce4c980550dd2ab1b17bbf2b08801c7eb59418eafe8f279833297925d67c7515:v1.15.0
provisioning:
    diskSelector:
        match: disk.dev_path == "/dev/sda"
    wipe: false
---
apiVersion: v1alpha1
kind: ResolverConfig
nameservers:
    - address: 192.168.1.1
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
hostname: talos-worker-01
---
apiVersion: v1alpha1
kind: KubeClusterConfig
clusterName: homelab
endpoint: https://192.168.1.120:6443
---
apiVersion: v1alpha1
kind: KubeNodeConfig
nodeIP:
    validSubnets:
        - 192.168.1.0/24
        - '!192.168.1.120/32'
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
kind: LinkConfig
name: eth0
addresses:
    - address: 192.168.1.122/24
routes:
    - gateway: 192.168.1.1
