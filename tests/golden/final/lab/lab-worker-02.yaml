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
        - 127.0.10.22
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
    image: 127.0.10.2:8443/metal-installer/613e1592b2da41ae5e265e8789429f22e121aab91cb4deb6bc3c0b6262961245:v1.15.0
provisioning:
    diskSelector:
        match: disk.bus_path == "/pci0000:00/0000:00:05.0/virtio2"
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
hostname: lab-worker-02
---
apiVersion: v1alpha1
kind: KubeClusterConfig
clusterName: lab
endpoint: https://127.0.10.5:6443
---
apiVersion: v1alpha1
kind: KubeNodeConfig
nodeIP:
    validSubnets:
        - 127.0.10.0/24
        - '!127.0.10.5/32'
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
name: eth0
addresses:
    - address: 127.0.10.22/24
