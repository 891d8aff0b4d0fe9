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
