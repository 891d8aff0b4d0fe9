---
# patches/all/10-hostname.yaml.j2
apiVersion: v1alpha1
kind: HostnameConfig
auto: "off"
hostname: "openstack-controlplane-03"
---
# patches/all/15-install.yaml.j2
apiVersion: v1alpha1
kind: UnattendedInstallConfig
installer:
  image: factory.talos.dev/openstack-installer/ce4c980550dd2ab1b17bbf2b08801c7eb59418eafe8f279833297925d67c7515:v1.15.0
provisioning:
  diskSelector: { match: "disk.dev_path == \"/dev/vda\"" }
---
# patches/all/21-links.yaml.j2
---
apiVersion: v1alpha1
kind: LinkConfig
name: "eth0"
addresses: [{"address": "10.20.0.13/24"}]
routes: [{"gateway": "10.20.0.1"}]
---
# patches/all/22-addresses.yaml.j2
apiVersion: v1alpha1
kind: Layer2VIPConfig
name: "10.20.0.5"
link: "eth0"
---
# patches/all/25-dns.yaml.j2
apiVersion: v1alpha1
kind: ResolverConfig
nameservers:
  - address: 1.1.1.1
  - address: 8.8.8.8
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
  validSubnets: ["10.20.0.0/24", "!10.20.0.5/32"]
---
# patches/all/60-certificates.yaml.j2
machine:
  certSANs: ["10.20.0.13"]
---
# patches/controlplane/30-cluster-network.yaml.j2
apiVersion: v1alpha1
kind: KubeProxyConfig
enabled: true
---
# patches/controlplane/50-etcd.yaml.j2
apiVersion: v1alpha1
kind: EtcdMemberConfig
advertisedSubnets: ["10.20.0.13/32"]
---
# patches/controlplane/60-certificates.yaml.j2
apiVersion: v1alpha1
kind: KubeAPIServerConfig
certExtraSANs: ["10.20.0.5"]
