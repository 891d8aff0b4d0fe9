---
# patches/all/10-hostname.yaml.j2
apiVersion: v1alpha1
kind: HostnameConfig
auto: "off"
hostname: "cp-01"
---
# patches/all/15-install.yaml.j2
machine:
  install:
    image: factory.talos.dev/metal-installer/376567988ad370138ad8b2698212367b8edcb69b5fd68c80be1f2ec7d603b4ba:v1.13.9
---
# patches/all/20-network.yaml.j2
machine:
  network:
    interfaces:
      - interface: "eth0"
        dhcp: false
        addresses: ["192.168.1.121/24"]
        routes: [{"network": "0.0.0.0/0", "gateway": "192.168.1.1"}]
        vip: {"ip": "192.168.1.120"}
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
      validSubnets: ["192.168.1.0/24", "!192.168.1.120/32"]
---
# patches/all/60-certificates.yaml.j2
machine:
  certSANs: ["192.168.1.121"]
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
    advertisedSubnets: ["192.168.1.121/32"]
---
# patches/controlplane/60-certificates.yaml.j2
cluster:
  apiServer:
    certSANs: ["192.168.1.120"]
---
# patches/platform/bare-metal/15-install.yaml.j2
machine:
  install:
    disk: "/dev/disk/by-id/one"
