---
# patches/all/10-hostname.yaml.j2
apiVersion: v1alpha1
kind: HostnameConfig
auto: "off"
hostname: "cp-01"
---
# patches/all/15-install.yaml.j2
apiVersion: v1alpha1
kind: UnattendedInstallConfig
installer:
  image: factory.talos.dev/metal-installer/376567988ad370138ad8b2698212367b8edcb69b5fd68c80be1f2ec7d603b4ba:v1.14.1
provisioning:
  diskSelector: { match: "disk.serial == \"S4X1\"" }
---
# patches/all/21-links.yaml.j2
---
apiVersion: v1alpha1
kind: LinkConfig
name: "eno1"
addresses: [{"address": "192.168.1.121/24"}, {"address": "fd00:1::121/64"}]
routes: [{"gateway": "192.168.1.1"}]
---
# patches/all/22-addresses.yaml.j2
apiVersion: v1alpha1
kind: Layer2VIPConfig
name: "192.168.1.120"
link: "eno1"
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
# patches/all/40-kubelet.yaml.j2
apiVersion: v1alpha1
kind: KubeNodeConfig
nodeIP:
  validSubnets: ["192.168.1.0/24", "!192.168.1.120/32"]
---
# patches/all/60-certificates.yaml.j2
machine:
  certSANs: ["192.168.1.121", "fd00:1::121"]
---
# patches/controlplane/30-cluster-network.yaml.j2
apiVersion: v1alpha1
kind: KubeProxyConfig
enabled: true
---
# patches/controlplane/50-etcd.yaml.j2
cluster:
  etcd:
    advertisedSubnets: ["192.168.1.121/32"]
---
# patches/controlplane/60-certificates.yaml.j2
apiVersion: v1alpha1
kind: KubeAPIServerConfig
certExtraSANs: ["192.168.1.120"]
