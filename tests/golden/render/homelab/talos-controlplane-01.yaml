---
# patches/all/10-hostname.yaml.j2
apiVersion: v1alpha1
kind: HostnameConfig
auto: "off"
hostname: "talos-controlplane-01"
---
# patches/all/15-install.yaml.j2
apiVersion: v1alpha1
kind: UnattendedInstallConfig
installer:
  image: factory.talos.dev/nocloud-installer/ce4c980550dd2ab1b17bbf2b08801c7eb59418eafe8f279833297925d67c7515:v1.15.0
provisioning:
  diskSelector: { match: "disk.dev_path == \"/dev/sda\"" }
---
# patches/all/21-links.yaml.j2
---
apiVersion: v1alpha1
kind: LinkConfig
name: "eth0"
addresses: [{"address": "192.168.1.121/24"}]
routes: [{"gateway": "192.168.1.1"}]
---
# patches/all/22-addresses.yaml.j2
apiVersion: v1alpha1
kind: Layer2VIPConfig
name: "192.168.1.120"
link: "eth0"
---
# patches/all/25-dns.yaml.j2
apiVersion: v1alpha1
kind: ResolverConfig
nameservers:
  - address: 192.168.1.1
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
apiVersion: v1alpha1
kind: KubeletConfig
extraArgs:
  rotate-server-certificates: "true"
---
# patches/all/60-certificates.yaml.j2
machine:
  certSANs: ["192.168.1.121"]
---
# patches/controlplane/30-cluster-network.yaml.j2
apiVersion: v1alpha1
kind: KubeProxyConfig
enabled: true
---
# patches/controlplane/41-serving-certificates.yaml.j2
apiVersion: v1alpha1
kind: KubeExternalManifestConfig
name: kubelet-serving-cert-approver
url: https://raw.githubusercontent.com/alex1989hu/kubelet-serving-cert-approver/v0.12.1/deploy/standalone-install.yaml
---
apiVersion: v1alpha1
kind: KubeExternalManifestConfig
name: metrics-server
url: https://github.com/kubernetes-sigs/metrics-server/releases/download/v0.9.1/components.yaml
---
# patches/controlplane/50-etcd.yaml.j2
apiVersion: v1alpha1
kind: EtcdMemberConfig
advertisedSubnets: ["192.168.1.121/32"]
---
# patches/controlplane/60-certificates.yaml.j2
apiVersion: v1alpha1
kind: KubeAPIServerConfig
certExtraSANs: ["192.168.1.120"]
---
# patches/manifests/nvidia-pods/device-plugin.yaml
cluster:
  inlineManifests:
    - name: "nvidia-pods-device-plugin"
      contents: |2
        # Offers the resource nvidia.com/gpu. Talos labels each Node with its extensions.
        apiVersion: apps/v1
        kind: DaemonSet
        metadata:
          name: nvidia-device-plugin
          namespace: kube-system
        spec:
          selector:
            matchLabels: { app.kubernetes.io/name: nvidia-device-plugin }
          template:
            metadata:
              labels: { app.kubernetes.io/name: nvidia-device-plugin }
            spec:
              runtimeClassName: nvidia # mounts the driver's libraries
              priorityClassName: system-node-critical
              automountServiceAccountToken: false
              tolerations: [{ operator: Exists }]
              affinity:
                nodeAffinity:
                  requiredDuringSchedulingIgnoredDuringExecution:
                    nodeSelectorTerms:
                      - matchExpressions: [{ key: extensions.talos.dev/nvidia-container-toolkit-production, operator: Exists }]
                      - matchExpressions: [{ key: extensions.talos.dev/nvidia-container-toolkit-lts, operator: Exists }]
              containers:
                - name: plugin
                  image: nvcr.io/nvidia/k8s-device-plugin:v0.20.0
                  securityContext: { allowPrivilegeEscalation: false, capabilities: { drop: [ALL] } }
                  volumeMounts: [{ name: sockets, mountPath: /var/lib/kubelet/device-plugins }]
              volumes:
                - { name: sockets, hostPath: { path: /var/lib/kubelet/device-plugins } }
---
# patches/manifests/nvidia-pods/runtime-class.yaml
cluster:
  inlineManifests:
    - name: "nvidia-pods-runtime-class"
      contents: |2
        # For pods with `runtimeClassName: nvidia`, on nodes whose image has the NVIDIA container toolkit.
        apiVersion: node.k8s.io/v1
        kind: RuntimeClass
        metadata:
          name: nvidia
        handler: nvidia
