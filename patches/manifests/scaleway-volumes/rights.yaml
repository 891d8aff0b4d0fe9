# The node plugin's init container reads the provider ID of its Node.
apiVersion: v1
kind: ServiceAccount
metadata:
  name: scaleway-csi-plugin
  namespace: kube-system
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: scaleway-csi-plugin
rules:
  - { apiGroups: [""], resources: [nodes], verbs: [get] }
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata:
  name: scaleway-csi-plugin
roleRef: { apiGroup: rbac.authorization.k8s.io, kind: ClusterRole, name: scaleway-csi-plugin }
subjects:
  - { kind: ServiceAccount, name: scaleway-csi-plugin, namespace: kube-system }
