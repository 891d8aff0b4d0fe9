---
# patches/all/10-hostname.yaml.j2
apiVersion: v1alpha1
kind: HostnameConfig
auto: "off"
hostname: "lab-controlplane-01"
---
# patches/all/15-install.yaml.j2
machine:
  install:
    image: 127.0.10.2:8443/metal-installer/613e1592b2da41ae5e265e8789429f22e121aab91cb4deb6bc3c0b6262961245:v1.13.9
---
# patches/all/20-network.yaml.j2
machine:
  network:
    interfaces:
      - interface: "eth0"
        dhcp: false
        addresses: ["127.0.10.11/24"]
        vip: {"ip": "127.0.10.5"}
---
# patches/all/30-cluster-network.yaml.j2
cluster:
  network:
    dnsDomain: "cluster.local"
    podSubnets: ["10.244.0.0/16"]
    serviceSubnets: ["10.96.0.0/12"]
---
# patches/all/31-kubeprism.yaml.j2
machine:
  features:
    kubePrism:
      enabled: true
      port: 7445
---
# patches/all/35-discovery.yaml.j2
cluster:
  discovery:
    enabled: true
---
# patches/all/40-kubelet.yaml.j2
machine:
  kubelet:
    nodeIP:
      validSubnets: ["127.0.10.0/24", "!127.0.10.5/32"]
---
# patches/all/60-certificates.yaml.j2
machine:
  certSANs: ["127.0.10.11"]
---
# patches/controlplane/30-cluster-network.yaml.j2
cluster:
  network:
    cni:
      name: "flannel"
  proxy:
    disabled: false
---
# patches/controlplane/50-etcd.yaml.j2
cluster:
  etcd:
    advertisedSubnets: ["127.0.10.0/24", "!127.0.10.5/32"]
---
# patches/controlplane/60-certificates.yaml.j2
cluster:
  apiServer:
    certSANs: ["127.0.10.5"]
---
# patches/platform/bare-metal/15-install.yaml.j2
machine:
  install:
    diskSelector: {"busPath": "/pci0000:00/0000:00:05.0/virtio2"}
