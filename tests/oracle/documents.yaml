# What a control plane of Talos 1.15 can have beside the documents that the library makes by itself.
---
apiVersion: v1alpha1
kind: ImageCacheConfig
local:
  enabled: true
---
apiVersion: v1alpha1
kind: KubeAuthorizerConfig
name: hook
type: Webhook
webhook:
  timeout: 3s
  connectionInfo:
    type: InClusterConfig
---
apiVersion: v1alpha1
kind: KubeCredentialProviderConfig
configuration:
  kind: CredentialProviderConfig
---
apiVersion: v1alpha1
kind: KubeExternalManifestConfig
name: cni.yaml
url: https://example.org/cni.yaml
headers:
  authorization: token
---
apiVersion: v1alpha1
kind: KubeInlineManifestConfig
name: namespace
manifest: "kind: Namespace"
---
apiVersion: v1alpha1
kind: KubeSpanConfig
enabled: true
---
apiVersion: v1alpha1
kind: KubeStaticPodConfig
name: nginx
pod:
  kind: Pod
---
apiVersion: v1alpha1
kind: KubeTalosAPIAccessConfig
allowedRoles: ["os:reader", "os:meta:writer"]
allowedKubernetesNamespaces: [kube-system]
