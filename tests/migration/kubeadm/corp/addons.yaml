apiVersion: v1
kind: List
items:
  - kind: DaemonSet
    apiVersion: apps/v1
    metadata: { name: cilium, namespace: kube-system, uid: 1a4b54cd-6a1c-4a5e-a1f9-0c2f5d7f0001 }
    spec:
      updateStrategy: { type: RollingUpdate }
      template:
        metadata: { labels: { k8s-app: cilium } }
        spec:
          hostNetwork: true
          initContainers:
            - name: mount-cgroup
              securityContext: { capabilities: { add: [SYS_ADMIN, SYS_CHROOT, SYS_PTRACE], drop: [ALL] } }
          containers:
            - name: cilium-agent
              env:
                - { name: KUBERNETES_SERVICE_HOST, value: lb.example.net }
                - { name: KUBERNETES_SERVICE_PORT, value: "6443" }
                - { name: CILIUM_ALL_STATE, valueFrom: { configMapKeyRef: { name: cilium-config, key: clean-cilium-state } } }
              securityContext: { capabilities: { add: [NET_ADMIN, SYS_MODULE, SYS_ADMIN], drop: [ALL] } }
          volumes:
            - { name: bpf-maps, hostPath: { path: /sys/fs/bpf, type: DirectoryOrCreate } }
            - { name: cni-path, hostPath: { path: /opt/cni/bin, type: DirectoryOrCreate } }
  - kind: ConfigMap
    apiVersion: v1
    metadata: { name: cilium-config, namespace: kube-system, uid: 1a4b54cd-6a1c-4a5e-a1f9-0c2f5d7f0011 }
    data: { ipam: kubernetes, routing-mode: tunnel, tunnel-protocol: vxlan }
  - kind: DaemonSet
    apiVersion: apps/v1
    metadata: { name: etcd-metrics, namespace: monitoring, uid: 1a4b54cd-6a1c-4a5e-a1f9-0c2f5d7f0002 }
    spec:
      template:
        spec:
          containers: [{ name: proxy }]
          volumes:
            - { name: certs, hostPath: { path: /etc/kubernetes/pki/etcd } }
  - kind: Deployment
    apiVersion: apps/v1
    metadata: { name: api-watch, namespace: monitoring, uid: 1a4b54cd-6a1c-4a5e-a1f9-0c2f5d7f0003 }
    spec:
      template:
        spec:
          containers:
            - { name: watch, args: ["curl -k https://lb.example.net:6443/readyz"] }
  - kind: PodDisruptionBudget
    apiVersion: policy/v1
    metadata: { name: database, namespace: shop, uid: 1a4b54cd-6a1c-4a5e-a1f9-0c2f5d7f0004 }
    spec: { minAvailable: 3 }
    status: { expectedPods: 3, disruptionsAllowed: 0, currentHealthy: 3, desiredHealthy: 3 }
  - kind: PersistentVolume
    apiVersion: v1
    metadata: { name: scratch, uid: 1a4b54cd-6a1c-4a5e-a1f9-0c2f5d7f0005 }
    spec:
      local: { path: /mnt/ssd }
      claimRef: { namespace: shop, name: scratch }
      nodeAffinity:
        required:
          nodeSelectorTerms:
            - matchExpressions: [{ key: kubernetes.io/hostname, operator: In, values: [gpu-1] }]
  - kind: Service
    apiVersion: v1
    metadata: { name: ingress, namespace: shop, uid: 1a4b54cd-6a1c-4a5e-a1f9-0c2f5d7f0008 }
    spec:
      type: LoadBalancer
      ports: [{ port: 443, nodePort: 30443, protocol: TCP }]
  - kind: CSIDriver
    apiVersion: storage.k8s.io/v1
    metadata: { name: cinder.csi.openstack.org, uid: 1a4b54cd-6a1c-4a5e-a1f9-0c2f5d7f0006 }
  - kind: Secret
    apiVersion: v1
    type: bootstrap.kubernetes.io/token
    metadata: { name: bootstrap-token-abcdef, namespace: kube-system, uid: 1a4b54cd-6a1c-4a5e-a1f9-0c2f5d7f0007 }
    data:
      token-id: YWJjZGVm
      token-secret: MDEyMzQ1Njc4OWFiY2RlZg==
      usage-bootstrap-authentication: dHJ1ZQ==
      auth-extra-groups: c3lzdGVtOmJvb3RzdHJhcHBlcnM6a3ViZWFkbTpkZWZhdWx0LW5vZGUtdG9rZW4=
      expiration: MjAyNi0wMS0wMlQwMDowMDowMFo=
