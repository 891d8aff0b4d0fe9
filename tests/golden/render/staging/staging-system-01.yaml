---
# patches/all/10-hostname.yaml.j2
apiVersion: v1alpha1
kind: HostnameConfig
auto: "off"
hostname: "staging-system-01"
---
# patches/all/15-install.yaml.j2
apiVersion: v1alpha1
kind: UnattendedInstallConfig
installer:
  image: factory.talos.dev/nocloud-installer/bc9d9abefb95508722f49374f968a9d82cc186057a71ea9345d168a7672a5a9a:v1.15.0
provisioning:
  diskSelector: { match: "disk.dev_path == \"/dev/sda\"" }
---
# patches/all/21-links.yaml.j2
---
apiVersion: v1alpha1
kind: LinkConfig
name: "eth1"
---
# patches/all/22-addresses.yaml.j2
apiVersion: v1alpha1
kind: DHCPv4Config
name: "eth1"
---
# patches/all/29-firewall.yaml.j2
apiVersion: v1alpha1
kind: NetworkDefaultActionConfig
ingress: block
---
apiVersion: v1alpha1
kind: NetworkRuleConfig
name: talos-api
portSelector: { ports: [50000], protocol: tcp }
ingress:
  - subnet: 172.16.20.0/24
  - subnet: 198.51.100.7/32
---
apiVersion: v1alpha1
kind: NetworkRuleConfig
name: kubelet
portSelector: { ports: [10250], protocol: tcp }
ingress:
  - subnet: 172.16.20.0/24
  - subnet: 10.244.0.0/16
---
apiVersion: v1alpha1
kind: NetworkRuleConfig
name: pod-network-vxlan
portSelector: { ports: [4789], protocol: udp }
ingress:
  - subnet: 172.16.20.0/24
---
apiVersion: v1alpha1
kind: NetworkRuleConfig
name: workload-load-balancers-tcp
portSelector: { ports: ["30000-32767"], protocol: tcp }
ingress:
  - subnet: 172.16.20.0/24
  - subnet: 10.244.0.0/16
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
# patches/all/35-discovery.yaml.j2
apiVersion: v1alpha1
kind: DiscoveryServiceConfig
name: default
$patch: delete
---
# patches/all/40-kubelet.yaml.j2
apiVersion: v1alpha1
kind: KubeNodeConfig
nodeIP:
  validSubnets: ["172.16.20.0/24"]
---
# patches/all/43-gvisor.yaml.j2
apiVersion: v1alpha1
kind: SysctlConfig
params:
    user.max_user_namespaces: "11255"
---
# patches/all/44-role.yaml.j2
apiVersion: v1alpha1
kind: KubeNodeConfig
labels: {"talos-stacks/role": "system"}
taints: {"CriticalAddonsOnly": "true:NoSchedule"}
---
# patches/all/60-certificates.yaml.j2
machine:
  certSANs: ["172.16.20.21", "203.0.113.10"]
---
# patches/all/66-cloud-provider.yaml.j2
cluster:
  externalCloudProvider: { enabled: true }
---
# patches/platform/scaleway/45-ephemeral.yaml.j2
apiVersion: v1alpha1
kind: VolumeConfig
name: EPHEMERAL
provisioning:
  diskSelector:
    match: "disk.size > 99u * GB && disk.size <= 100u * GB && !system_disk"
  grow: true
