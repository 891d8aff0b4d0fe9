---
# patches/all/10-hostname.yaml.j2
apiVersion: v1alpha1
kind: HostnameConfig
auto: "off"
hostname: "staging-controlplane-02"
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
apiVersion: v1alpha1
kind: NetworkRuleConfig
name: trustd
portSelector: { ports: [50001], protocol: tcp }
ingress:
  - subnet: 172.16.20.0/24
---
apiVersion: v1alpha1
kind: NetworkRuleConfig
name: etcd
portSelector: { ports: ["2379-2380"], protocol: tcp }
ingress:
  - subnet: 172.16.20.11/32
  - subnet: 172.16.20.12/32
  - subnet: 172.16.20.13/32
---
apiVersion: v1alpha1
kind: NetworkRuleConfig
name: kubernetes-api
portSelector: { ports: [6443], protocol: tcp }
ingress:
  - subnet: 172.16.20.0/24
  - subnet: 10.244.0.0/16
  - subnet: 172.16.20.5/32
  - subnet: 198.51.100.7/32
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
# patches/all/60-certificates.yaml.j2
machine:
  certSANs: ["172.16.20.12", "203.0.113.10"]
---
# patches/all/66-cloud-provider.yaml.j2
cluster:
  externalCloudProvider: { enabled: true }
---
# patches/controlplane/30-cluster-network.yaml.j2
apiVersion: v1alpha1
kind: KubeProxyConfig
enabled: true
---
# patches/controlplane/50-etcd.yaml.j2
apiVersion: v1alpha1
kind: EtcdMemberConfig
advertisedSubnets: ["172.16.20.12/32"]
---
# patches/controlplane/60-certificates.yaml.j2
apiVersion: v1alpha1
kind: KubeAPIServerConfig
certExtraSANs: ["172.16.20.5", "203.0.113.10"]
---
# patches/manifests/scaleway/controller.yaml
cluster:
  inlineManifests:
    - name: "scaleway-controller"
      contents: |2
        # The cloud controller manager: gives nodes their addresses, and Services of type LoadBalancer theirs. Until it has seen
        # a node, that has the taint `uninitialized`, so this runs before everything else: beside the taint, on the host's
        # network, and with the API server that each node has on localhost.
        apiVersion: apps/v1
        kind: Deployment
        metadata:
          name: scaleway-cloud-controller-manager
          namespace: kube-system
        spec:
          strategy:
            rollingUpdate: { maxSurge: 0, maxUnavailable: 1 } # two pods on one host's network would need the same port
          selector:
            matchLabels: { app: scaleway-cloud-controller-manager }
          template:
            metadata:
              labels: { app: scaleway-cloud-controller-manager }
            spec:
              hostNetwork: true
              dnsPolicy: Default
              priorityClassName: system-cluster-critical
              serviceAccountName: cloud-controller-manager
              nodeSelector: { node-role.kubernetes.io/control-plane: "" }
              tolerations:
                - { key: node.cloudprovider.kubernetes.io/uninitialized, operator: Exists }
                - { key: node-role.kubernetes.io/control-plane, operator: Exists }
                - { key: node.kubernetes.io/not-ready, operator: Exists }
              containers:
                - name: controller
                  image: scaleway/scaleway-cloud-controller-manager:v0.36.2
                  args: [--cloud-provider=scaleway, --leader-elect=true, --allow-untagged-cloud]
                  env:
                    - { name: KUBERNETES_SERVICE_HOST, value: localhost }
                    - { name: KUBERNETES_SERVICE_PORT, value: "7445" }
                  envFrom:
                    - secretRef: { name: scaleway-network, optional: true } # PN_ID, if the stack's platform is Scaleway
                    - secretRef: { name: scaleway-secret }
                  resources:
                    requests: { cpu: 100m, memory: 50Mi }
---
# patches/manifests/scaleway/rights.yaml
cluster:
  inlineManifests:
    - name: "scaleway-rights"
      contents: |2
        # What the cloud controller manager may do in Kubernetes.
        apiVersion: v1
        kind: ServiceAccount
        metadata:
          name: cloud-controller-manager
          namespace: kube-system
        ---
        apiVersion: rbac.authorization.k8s.io/v1
        kind: ClusterRole
        metadata:
          name: system:cloud-controller-manager
        rules:
          - { apiGroups: [coordination.k8s.io], resources: [leases], verbs: [get, create, update] }
          - { apiGroups: [""], resources: [events], verbs: [create, patch, update] }
          - { apiGroups: [""], resources: [nodes], verbs: ["*"] }
          - { apiGroups: [""], resources: [nodes/status], verbs: [patch] }
          - { apiGroups: [""], resources: [services], verbs: [get, list, watch, patch, update] }
          - { apiGroups: [""], resources: [services/status], verbs: [patch, update] }
          - { apiGroups: [""], resources: [serviceaccounts], verbs: [create, get] }
          - { apiGroups: [""], resources: [persistentvolumes], verbs: [get, list, watch, update] }
          - { apiGroups: [""], resources: [endpoints], verbs: [get, list, watch, create, update] }
        ---
        apiVersion: rbac.authorization.k8s.io/v1
        kind: ClusterRoleBinding
        metadata:
          name: system:cloud-controller-manager
        roleRef: { apiGroup: rbac.authorization.k8s.io, kind: ClusterRole, name: system:cloud-controller-manager }
        subjects:
          - { kind: ServiceAccount, name: cloud-controller-manager, namespace: kube-system }
        ---
        apiVersion: rbac.authorization.k8s.io/v1
        kind: RoleBinding
        metadata:
          name: system:cloud-controller-manager
          namespace: kube-system
        roleRef: { apiGroup: rbac.authorization.k8s.io, kind: Role, name: extension-apiserver-authentication-reader }
        subjects:
          - { kind: ServiceAccount, name: cloud-controller-manager, namespace: kube-system }
---
# patches/manifests/runtime-classes/gvisor.yaml
cluster:
  inlineManifests:
    - name: "runtime-classes-gvisor"
      contents: |2
        # For pods with `runtimeClassName: gvisor`, on nodes whose image has siderolabs/gvisor.
        apiVersion: node.k8s.io/v1
        kind: RuntimeClass
        metadata:
          name: gvisor
        handler: runsc
---
# patches/manifests/runtime-classes/kata.yaml
cluster:
  inlineManifests:
    - name: "runtime-classes-kata"
      contents: |2
        # For pods with `runtimeClassName: kata`, on nodes whose image has siderolabs/kata-containers and that have /dev/kvm.
        apiVersion: node.k8s.io/v1
        kind: RuntimeClass
        metadata:
          name: kata
        handler: kata
        overhead:
          podFixed: { memory: 130Mi, cpu: 250m } # the virtual machine beside the pod
