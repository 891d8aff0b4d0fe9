---
# patches/all/10-hostname.yaml.j2
apiVersion: v1alpha1
kind: HostnameConfig
auto: "off"
hostname: "takeover-controlplane-03"
---
# patches/all/15-install.yaml.j2
machine:
  install:
    image: factory.talos.dev/openstack-installer/376567988ad370138ad8b2698212367b8edcb69b5fd68c80be1f2ec7d603b4ba:v1.15.0
    disk: /dev/vda
---
# patches/all/20-network.yaml.j2
machine:
  network:
    interfaces:
      - interface: "eth0"
        dhcp: false
        addresses: ["10.30.0.33/24"]
        routes: [{"network": "0.0.0.0/0", "gateway": "10.30.0.1"}]
---
# patches/all/25-dns.yaml.j2
machine:
  network:
    nameservers: ["10.30.0.1"]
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
      validSubnets: ["10.30.0.0/24"]
---
# patches/all/60-certificates.yaml.j2
machine:
  certSANs: ["10.30.0.33"]
---
# patches/controlplane/30-cluster-network.yaml.j2
cluster:
  network:
    cni:
      name: "none"
  proxy:
    disabled: true
---
# patches/controlplane/50-etcd.yaml.j2
cluster:
  etcd:
    advertisedSubnets: ["10.30.0.33/32"]
---
# patches/controlplane/60-certificates.yaml.j2
cluster:
  apiServer:
    certSANs: ["k8s.example.net", "10.30.0.5", "127.0.0.1", "localhost"]
---
# patches/controlplane/70-takeover-overlap.yaml.j2
cluster:
  apiServer:
    # kubeadm's API servers admit privileged pods everywhere; Talos's own policy would refuse them outside of
    # kube-system, on some API servers only. This goes when the last kubeadm control plane is gone and the
    # namespaces that need it are labelled pod-security.kubernetes.io/enforce: privileged.
    admissionControl:
      - name: PodSecurity
        $patch: delete
---
# patches/controlplane/71-takeover-kubeadm.yaml.j2
cluster:
  apiServer:
    extraArgs:
      # kubeadm's issuer and audiences: without them Talos's API servers refuse the tokens of kubeadm's, and these
      # theirs. They can stay for good; another issuer makes every token from before invalid.
      service-account-issuer: https://kubernetes.default.svc.cluster.local
      api-audiences: https://kubernetes.default.svc.cluster.local
  # The cluster's DNS stays as it is: Talos would write its own Corefile when it upgrades Kubernetes.
  coreDNS:
    disabled: true
