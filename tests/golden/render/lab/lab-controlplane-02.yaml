---
# patches/all/10-hostname.yaml.j2
apiVersion: v1alpha1
kind: HostnameConfig
auto: "off"
hostname: "lab-controlplane-02"
---
# patches/all/15-install.yaml.j2
apiVersion: v1alpha1
kind: UnattendedInstallConfig
installer:
  image: 127.0.10.2:8443/metal-installer/613e1592b2da41ae5e265e8789429f22e121aab91cb4deb6bc3c0b6262961245:v1.15.0
provisioning:
  diskSelector: { match: "disk.bus_path == \"/pci0000:00/0000:00:05.0/virtio2\"" }
---
# patches/all/21-links.yaml.j2
---
apiVersion: v1alpha1
kind: LinkConfig
name: "eth0"
addresses: [{"address": "127.0.10.12/24"}]
---
# patches/all/22-addresses.yaml.j2
apiVersion: v1alpha1
kind: Layer2VIPConfig
name: "127.0.10.5"
link: "eth0"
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
  validSubnets: ["127.0.10.0/24", "!127.0.10.5/32"]
---
# patches/all/60-certificates.yaml.j2
machine:
  certSANs: ["127.0.10.12"]
---
# patches/controlplane/30-cluster-network.yaml.j2
apiVersion: v1alpha1
kind: KubeProxyConfig
enabled: true
---
# patches/controlplane/50-etcd.yaml.j2
apiVersion: v1alpha1
kind: EtcdMemberConfig
advertisedSubnets: ["127.0.10.12/32"]
---
# patches/controlplane/60-certificates.yaml.j2
apiVersion: v1alpha1
kind: KubeAPIServerConfig
certExtraSANs: ["127.0.10.5"]
