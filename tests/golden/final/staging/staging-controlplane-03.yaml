version: v1alpha1
debug: false
persist: true
machine:
    type: controlplane
    token: <trustdinfo.token>
    ca:
        crt: <certs.os.crt>
        key: <certs.os.key>
    certSANs:
        - 172.16.20.13
        - 203.0.113.10
    features:
        diskQuotaSupport: true
cluster:
    token: <secrets.bootstraptoken>
    externalCloudProvider:
        enabled: true
    inlineManifests:
        - name: scaleway-controller
          contents: |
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
        - name: scaleway-rights
          contents: |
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
        - name: runtime-classes-gvisor
          contents: |
            # For pods with `runtimeClassName: gvisor`, on nodes whose image has siderolabs/gvisor.
            apiVersion: node.k8s.io/v1
            kind: RuntimeClass
            metadata:
              name: gvisor
            handler: runsc
        - name: runtime-classes-kata
          contents: |
            # For pods with `runtimeClassName: kata`, on nodes whose image has siderolabs/kata-containers and that have /dev/kvm.
            apiVersion: node.k8s.io/v1
            kind: RuntimeClass
            metadata:
              name: kata
            handler: kata
            overhead:
              podFixed: { memory: 130Mi, cpu: 250m } # the virtual machine beside the pod
---
apiVersion: v1alpha1
kind: DiscoveryIdentityConfig
clusterID: <cluster.id>
clusterSecret: <cluster.secret>
---
apiVersion: v1alpha1
kind: UnattendedInstallConfig
installer:
    image: factory.talos.dev/nocloud-installer/bc9d9abefb95508722f49374f968a9d82cc186057a71ea9345d168a7672a5a9a:v1.15.0
provisioning:
    diskSelector:
        match: disk.dev_path == "/dev/sda"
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
    memory: 512Mi
---
apiVersion: v1alpha1
kind: HostnameConfig
auto: "off"
hostname: staging-controlplane-03
---
apiVersion: v1alpha1
kind: KubeClusterConfig
clusterName: staging
endpoint: https://172.16.20.5:6443
---
apiVersion: v1alpha1
kind: KubeNodeConfig
nodeIP:
    validSubnets:
        - 172.16.20.0/24
labels:
    node-role.kubernetes.io/control-plane: ""
    node.kubernetes.io/exclude-from-external-load-balancers: ""
taints:
    node-role.kubernetes.io/control-plane: NoSchedule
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
issuingCA:
    cert: <certs.k8s.crt>
    key: <certs.k8s.key>
---
apiVersion: v1alpha1
kind: KubePrismConfig
port: 7445
readinessCheck: true
---
apiVersion: v1alpha1
kind: KubeAggregatorCAConfig
issuingCA:
    cert: <certs.k8saggregator.crt>
    key: <certs.k8saggregator.key>
---
apiVersion: v1alpha1
kind: KubeAdmissionControlConfig
name: PodSecurity
configuration:
    apiVersion: pod-security.admission.config.k8s.io/v1alpha1
    defaults:
        audit: restricted
        audit-version: latest
        enforce: baseline
        enforce-version: latest
        warn: restricted
        warn-version: latest
    exemptions:
        namespaces:
            - kube-system
        runtimeClasses: []
        usernames: []
    kind: PodSecurityConfiguration
---
apiVersion: v1alpha1
kind: KubeAuditPolicyConfig
configuration:
    apiVersion: audit.k8s.io/v1
    kind: Policy
    rules:
        - level: Metadata
---
apiVersion: v1alpha1
kind: KubeAuthenticationConfig
configuration:
    anonymous:
        conditions:
            - path: /livez
            - path: /readyz
            - path: /healthz
        enabled: true
    jwt: []
---
apiVersion: v1alpha1
kind: KubeAuthorizerConfig
name: node
type: Node
---
apiVersion: v1alpha1
kind: KubeAuthorizerConfig
name: rbac
type: RBAC
---
apiVersion: v1alpha1
kind: KubeEtcdEncryptionConfig
config:
    resources:
        - providers:
            - secretbox:
                keys:
                    - name: key2
                      secret: <secrets.secretboxencryptionsecret>
          resources:
            - secrets
---
apiVersion: v1alpha1
kind: KubeServiceAccountConfig
issuer:
    privateKey: <certs.k8sserviceaccount.key>
    issuerURL: https://172.16.20.5:6443
---
apiVersion: v1alpha1
kind: KubeAPIServerConfig
image: registry.k8s.io/kube-apiserver:v1.36.8
certExtraSANs:
    - 172.16.20.5
    - 203.0.113.10
---
apiVersion: v1alpha1
kind: KubeControllerManagerConfig
image: registry.k8s.io/kube-controller-manager:v1.36.8
---
apiVersion: v1alpha1
kind: KubeSchedulerConfig
image: registry.k8s.io/kube-scheduler:v1.36.8
config: {}
---
apiVersion: v1alpha1
kind: KubeProxyConfig
enabled: true
image: registry.k8s.io/kube-proxy:v1.36.8
config: {}
---
apiVersion: v1alpha1
kind: KubeFlannelCNIConfig
backendType: vxlan
backendPort: 4789
---
apiVersion: v1alpha1
kind: KubeCoreDNSConfig
enabled: true
---
apiVersion: v1alpha1
kind: EtcdCAConfig
issuingCA:
    cert: <certs.etcd.crt>
    key: <certs.etcd.key>
---
apiVersion: v1alpha1
kind: EtcdMemberConfig
advertisedSubnets:
    - 172.16.20.13/32
---
apiVersion: v1alpha1
kind: LinkConfig
name: eth1
---
apiVersion: v1alpha1
kind: DHCPv4Config
name: eth1
---
apiVersion: v1alpha1
kind: NetworkDefaultActionConfig
ingress: block
---
apiVersion: v1alpha1
kind: NetworkRuleConfig
name: talos-api
portSelector:
    ports:
        - 50000
    protocol: tcp
ingress:
    - subnet: 172.16.20.0/24
    - subnet: 198.51.100.7/32
---
apiVersion: v1alpha1
kind: NetworkRuleConfig
name: kubelet
portSelector:
    ports:
        - 10250
    protocol: tcp
ingress:
    - subnet: 172.16.20.0/24
    - subnet: 10.244.0.0/16
---
apiVersion: v1alpha1
kind: NetworkRuleConfig
name: pod-network-vxlan
portSelector:
    ports:
        - 4789
    protocol: udp
ingress:
    - subnet: 172.16.20.0/24
---
apiVersion: v1alpha1
kind: NetworkRuleConfig
name: workload-load-balancers-tcp
portSelector:
    ports:
        - 30000-32767
    protocol: tcp
ingress:
    - subnet: 172.16.20.0/24
    - subnet: 10.244.0.0/16
---
apiVersion: v1alpha1
kind: NetworkRuleConfig
name: trustd
portSelector:
    ports:
        - 50001
    protocol: tcp
ingress:
    - subnet: 172.16.20.0/24
---
apiVersion: v1alpha1
kind: NetworkRuleConfig
name: etcd
portSelector:
    ports:
        - 2379-2380
    protocol: tcp
ingress:
    - subnet: 172.16.20.11/32
    - subnet: 172.16.20.12/32
    - subnet: 172.16.20.13/32
---
apiVersion: v1alpha1
kind: NetworkRuleConfig
name: kubernetes-api
portSelector:
    ports:
        - 6443
    protocol: tcp
ingress:
    - subnet: 172.16.20.0/24
    - subnet: 10.244.0.0/16
    - subnet: 172.16.20.5/32
    - subnet: 198.51.100.7/32
---
apiVersion: v1alpha1
kind: SysctlConfig
params:
    user.max_user_namespaces: "11255"
